//! The session cookie of the login listener. The cookie is scoped to the console's base path.

use axum::extract::FromRequestParts;
use axum::http::header::COOKIE;
use axum::http::{HeaderMap, request::Parts};

/// The URL path prefix under which a request was received, without a trailing slash. Empty if the
/// console is served at `/`.
#[derive(Clone, Default)]
pub(crate) struct BasePath(pub(crate) String);

/// Returns the `Set-Cookie` header that stores the session ID `id`.
pub(crate) fn session_cookie(base: &BasePath, id: &str) -> String {
    let name = cookie_name(base);
    let path = &base.0;
    format!("{name}={id}; Path={path}/; HttpOnly; Secure; SameSite=Strict")
}

/// Returns the session ID in the cookies of a request.
pub(crate) fn session_id<'h>(base: &BasePath, headers: &'h HeaderMap) -> Option<&'h str> {
    let name = cookie_name(base);
    let headers = headers.get_all(COOKIE).iter();
    let cookies = headers.filter_map(|header| header.to_str().ok());
    let mut cookies = cookies.flat_map(|header| header.split("; "));
    cookies.find_map(|cookie| cookie.strip_prefix(name)?.strip_prefix('='))
}

/// Returns the cookie name with its security prefix.
///
/// The `__Host-` prefix prevents other subdomains from setting the cookie, but this prefix requires
/// `Path=/`. If the console has a base path, `Path=/` would send the cookie to all other backends
/// on the same host. A console with a base path therefore uses the `__Secure-` prefix.
fn cookie_name(base: &BasePath) -> &'static str {
    if base.0.is_empty() {
        "__Host-trilby"
    } else {
        "__Secure-trilby"
    }
}

// === impl BasePath ===

impl<S: Sync> FromRequestParts<S> for BasePath {
    type Rejection = !;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, !> {
        Ok(parts.extensions.get().cloned().unwrap_or_default())
    }
}
