//! The routes of the local listener and the login listener. Only the listener determines whether a
//! login is required. Request headers never affect this.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::extract::{Request, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, HOST, HeaderName, LOCATION, REFERRER_POLICY, VARY,
    X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use tower::ServiceExt;

use crate::actions;
use crate::assets::asset;
use crate::console::Console;
use crate::cookies::BasePath;
use crate::login::{login, logout, require_login};
use crate::pages::page;
use crate::request::Caller;

/// The Content Security Policy. Pages load resources only from the console and cannot be embedded
/// in a frame.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
    img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

const HEADERS: [(HeaderName, &str); 5] = [
    (CONTENT_SECURITY_POLICY, POLICY),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (REFERRER_POLICY, "same-origin"),
    (CACHE_CONTROL, "no-store"),
    (VARY, "accept"),
];

/// Returns the routes of the loopback listener. Its clients need no login and can see everything
/// that the console can read.
pub(crate) fn local(console: Console) -> Router {
    let pages = Router::new().fallback(get(page).post(actions::apply));
    let pages = pages.layer(Extension(Caller::Local)).with_state(console);
    with_assets(pages).layer(from_fn(require_local_host))
}

/// Returns the routes of the login listener, which is reachable from the cluster network.
pub(crate) fn with_login(console: Console) -> Router {
    let pages = Router::new().fallback(get(page));
    let pages = pages.layer(from_fn_with_state(console.clone(), require_login));
    let pages = pages
        .route("/login", post(login).get(Redirect::to("./")))
        .route("/logout", post(logout));
    with_assets(pages.with_state(console))
}

fn with_assets(pages: Router) -> Router {
    let pages = pages.route("/assets/{name}", get(asset));
    pages.layer(from_fn(guard))
}

/// Serves `pages` under a path prefix such as `/tools/dapr`, so that a proxy does not have to strip
/// the prefix.
pub(crate) fn below(base: &str, pages: Router) -> Router {
    let base = base.trim_end_matches('/').to_owned();
    Router::new().fallback(async move |mut request: Request| {
        let path = request
            .uri()
            .path_and_query()
            .map_or("/", |path| path.as_str());
        let rest = path.strip_prefix(&*base).unwrap_or_default().to_owned();
        if rest.is_empty() && path == base {
            return (
                StatusCode::PERMANENT_REDIRECT,
                [(LOCATION, format!("{base}/"))],
            )
                .into_response();
        }
        match rest.parse() {
            Ok(uri) if rest.starts_with('/') => *request.uri_mut() = uri,
            _ => return StatusCode::NOT_FOUND.into_response(),
        }
        request.extensions_mut().insert(BasePath(base));
        pages.clone().oneshot(request).await.into_response()
    })
}

/// Serves `pages` below the path `/<secret>`, and rejects all other requests.
pub(crate) fn below_secret(secret: &str, pages: Router) -> Router {
    let pages = below(&format!("/{secret}"), pages);
    pages.layer(from_fn_with_state(secret.to_owned(), require_secret))
}

async fn require_secret(State(secret): State<String>, request: Request, next: Next) -> Response {
    let given = request.uri().path().split('/').nth(1).unwrap_or_default();
    if verify_slices_are_equal(given.as_bytes(), secret.as_bytes()).is_ok() {
        return next.run(request).await;
    }
    let text = "Open the full URL that `trilby console` printed. It changes with every start.\n";
    (StatusCode::FORBIDDEN, text).into_response()
}

/// Middleware that rejects cross-site requests and adds the security headers to every response.
/// Following a link from another site is allowed.
async fn guard(request: Request, next: Next) -> Response {
    let mut response = if is_cross_site(&request) {
        StatusCode::FORBIDDEN.into_response()
    } else {
        next.run(request).await
    };
    for (name, value) in HEADERS {
        let headers = response.headers_mut();
        headers
            .entry(name)
            .or_insert(HeaderValue::from_static(value));
    }
    response
}

fn is_cross_site(request: &Request) -> bool {
    let header = |name: &str| request.headers().get(name)?.to_str().ok();
    let is_link = request.method() == Method::GET && header("sec-fetch-mode") == Some("navigate");
    header("sec-fetch-site") == Some("cross-site") && !is_link
}

/// Middleware that rejects requests whose `Host` header is not a loopback name, to prevent DNS
/// rebinding.
async fn require_local_host(request: Request, next: Next) -> Response {
    let host = request
        .headers()
        .get(HOST)
        .and_then(|value| value.to_str().ok());
    let host = host.unwrap_or_default();
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    if ["localhost", "127.0.0.1", "[::1]"].contains(&name) {
        return next.run(request).await;
    }
    let text =
        "This console only accepts requests to localhost. Use kubectl port-forward to access it.\n";
    (StatusCode::MISDIRECTED_REQUEST, text).into_response()
}
