//! The cookies of the login listener, scoped to the path at which the console is served.

use std::convert::Infallible;

use axum::extract::FromRequestParts;
use axum::http::header::COOKIE;
use axum::http::{HeaderMap, request::Parts};

/// The ID of the session.
pub(crate) const SESSION: Cookie = Cookie {
    name: "trilby",
    attributes: "SameSite=Strict",
};
/// The PKCE code verifier. It is `Lax` because the redirect back starts at the provider's site.
pub(crate) const VERIFIER: Cookie = Cookie {
    name: "trilby-verifier",
    attributes: "SameSite=Lax; Max-Age=600",
};

/// A kind of cookie.
pub(crate) struct Cookie {
    name: &'static str,
    attributes: &'static str,
}

/// The path below which a request was received, without a trailing slash. Empty for the root.
#[derive(Clone, Default)]
pub(crate) struct BasePath(pub(crate) String);

// === impl Cookie ===

impl Cookie {
    /// Returns the value of a `Set-Cookie` header.
    pub(crate) fn set(&self, base: &BasePath, value: &str) -> String {
        let (name, path, attributes) = (self.name(base), &base.0, self.attributes);
        format!("{name}={value}; Path={path}/; HttpOnly; Secure; {attributes}")
    }

    /// Returns the value that a request has for this cookie.
    pub(crate) fn get<'h>(&self, base: &BasePath, headers: &'h HeaderMap) -> Option<&'h str> {
        let name = self.name(base);
        let headers = headers.get_all(COOKIE).iter();
        let cookies = headers.filter_map(|header| header.to_str().ok());
        let mut cookies = cookies.flat_map(|header| header.split("; "));
        cookies.find_map(|cookie| cookie.strip_prefix(&name)?.strip_prefix('='))
    }

    /// The prefix `__Host-` prevents other subdomains from setting the cookie, but it requires
    /// `Path=/`. Below a path, that would send the cookie to all other backends of the host.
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
