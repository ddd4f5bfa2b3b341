//! The routes of both listeners. Whether somebody has to log in follows from the listener, never from a header.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::body::Bytes;
use axum::extract::{Request, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, HOST, HeaderName, LOCATION, REFERRER_POLICY, VARY,
    X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use tower::ServiceExt;

use crate::assets::asset;
use crate::cookies::BasePath;
use crate::login::{bearer, is_known, login, logout, oidc_callback, oidc_login};
use crate::pages::{Caller, Console, page};

/// Everything comes from the console itself, and no other site shows it in a frame.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
    img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

const HEADERS: [(HeaderName, &str); 5] = [
    (CONTENT_SECURITY_POLICY, POLICY),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (REFERRER_POLICY, "same-origin"),
    (CACHE_CONTROL, "no-store"),
    (VARY, "accept"),
];

/// For the listener on loopback. Who gets there may see all that the console sees.
pub(crate) fn local(console: Console) -> Router {
    let pages = Router::new().fallback(get(page));
    let pages = pages.layer(Extension(Caller::Local)).with_state(console);
    with_assets(pages).layer(from_fn(is_local))
}

/// For the listener on the cluster's network: people have to log in.
pub(crate) fn with_login(console: Console) -> Router {
    let pages = Router::new().fallback(get(page));
    let pages = pages.layer(from_fn_with_state(console.clone(), is_known));
    let pages = pages
        .route("/login", post(login).get(Redirect::to("./")))
        .route("/oidc-login", get(oidc_login))
        .route("/oidc-callback", get(oidc_callback))
        .route("/reports", post(report))
        .route("/logout", post(logout));
    with_assets(pages.with_state(console))
}

fn with_assets(pages: Router) -> Router {
    let pages = pages.route("/assets/{name}", get(asset));
    pages.layer(from_fn(guard))
}

/// The same at a path such as `/tools/dapr`, which links are relative to; a proxy need not know how to
/// take it away.
pub(crate) fn below(base: &str, pages: Router) -> Router {
    let base = base.trim_end_matches('/').to_owned();
    Router::new().fallback(async move |mut request: Request| {
        let path = request.uri().path_and_query().map_or("/", |it| it.as_str());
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

/// Refuses what a page of another site asks for, and tells browsers what pages may do. Links from
/// elsewhere may be followed.
async fn guard(request: Request, next: Next) -> Response {
    let mut response = if is_foreign(&request) {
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

fn is_foreign(request: &Request) -> bool {
    let header = |name: &str| request.headers().get(name)?.to_str().ok();
    let is_link = request.method() == Method::GET && header("sec-fetch-mode") == Some("navigate");
    header("sec-fetch-site") == Some("cross-site") && !is_link
}

/// Refuses a foreign name that leads to this machine (DNS rebinding).
async fn is_local(request: Request, next: Next) -> Response {
    let host = request.headers().get(HOST).and_then(|it| it.to_str().ok());
    let host = host.unwrap_or_default();
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    if ["localhost", "127.0.0.1", "[::1]"].contains(&name) {
        return next.run(request).await;
    }
    let text = "This console answers to localhost alone: use kubectl port-forward.\n";
    (StatusCode::MISDIRECTED_REQUEST, text).into_response()
}

/// Takes the report of another console. Its token says which cluster that is, and opens no page.
async fn report(State(console): State<Console>, headers: HeaderMap, body: Bytes) -> StatusCode {
    let Some(cluster) = bearer(&headers).and_then(|it| console.report_tokens.cluster(it)) else {
        return StatusCode::UNAUTHORIZED;
    };
    let Ok(report) = serde_json::from_slice(&body) else {
        return StatusCode::BAD_REQUEST;
    };
    console.cluster.accept_report(cluster, report);
    StatusCode::NO_CONTENT
}
