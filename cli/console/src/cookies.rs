//! The cookies of the listener that requires a login. The cookies are scoped to the console's base
//! path.

use std::convert::Infallible;

use axum::extract::FromRequestParts;
use axum::http::header::COOKIE;
use axum::http::{HeaderMap, request::Parts};

/// The cookie that holds the session ID.
pub(crate) const SESSION: Cookie = Cookie {
    name: "trilby",
    attributes: "SameSite=Strict",
};
/// The cookie that holds a pending OIDC login. It uses `SameSite=Lax`, because the browser must
/// send it when the provider redirects back to the console.
pub(crate) const OIDC_ATTEMPT: Cookie = Cookie {
    name: "trilby-oidc",
    attributes: "SameSite=Lax; Max-Age=600",
};

/// The name and attributes of a cookie that the console sets.
pub(crate) struct Cookie {
    name: &'static str,
    attributes: &'static str,
}

/// The URL path prefix under which a request was received, without a trailing slash. Empty if the
/// console is served at `/`.
#[derive(Clone, Default)]
pub(crate) struct BasePath(pub(crate) String);

// === impl Cookie ===

impl Cookie {
    /// Returns the value of a `Set-Cookie` header.
    pub(crate) fn set(&self, base: &BasePath, value: &str) -> String {
        let name = self.name(base);
        let path = &base.0;
        let attributes = self.attributes;
        format!("{name}={value}; Path={path}/; HttpOnly; Secure; {attributes}")
    }

    /// Returns the value of this cookie in the request headers.
    pub(crate) fn get<'h>(&self, base: &BasePath, headers: &'h HeaderMap) -> Option<&'h str> {
        let name = self.name(base);
        let headers = headers.get_all(COOKIE).iter();
        let cookies = headers.filter_map(|header| header.to_str().ok());
        let mut cookies = cookies.flat_map(|header| header.split("; "));
        cookies.find_map(|cookie| cookie.strip_prefix(&name)?.strip_prefix('='))
    }

    /// Returns the cookie name with its security prefix.
    ///
    /// The `__Host-` prefix prevents other subdomains from setting the cookie, but this prefix
    /// requires `Path=/`. If the console has a base path, `Path=/` would send the cookie to all
    /// other backends on the same host. A console with a base path therefore uses the `__Secure-`
    /// prefix.
    fn name(&self, base: &BasePath) -> String {
        let prefix = if base.0.is_empty() {
            "__Host-"
        } else {
            "__Secure-"
        };
        format!("{prefix}{}", self.name)
    }
}

// === impl BasePath ===

impl<S: Sync> FromRequestParts<S> for BasePath {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get().cloned().unwrap_or_default())
    }
}
