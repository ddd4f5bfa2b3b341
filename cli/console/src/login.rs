//! Login with a Kubernetes token, and logout.

use axum::body::Bytes;
use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, LOCATION, SET_COOKIE};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse, Response};
use trilby_console_core::{Frame, login as login_page};

use crate::console::Console;
use crate::cookies::{BasePath, session_cookie, session_id};
use crate::error::Unavailable;
use crate::limits::ClientAddress;
use crate::request::Caller;

/// Middleware that requires a session cookie or a bearer token. Unauthenticated requests get the
/// login page with status 401.
pub(crate) async fn require_login(
    State(console): State<Console>,
    client: ClientAddress,
    base: BasePath,
    mut request: Request,
    next: Next,
) -> Response {
    let session = match bearer(request.headers()) {
        Some(token) => console.sessions.for_bearer_token(client, token).await,
        None => Ok(session_id(&base, request.headers()).and_then(|id| console.sessions.get(id))),
    };
    let path = request.uri().path();
    match session {
        Ok(Some(session)) => {
            request.extensions_mut().insert(Caller::LoggedIn(session));
            next.run(request).await
        }
        Ok(None) => login_response(&console, path, StatusCode::UNAUTHORIZED, None),
        Err(error) => unavailable(&console, path, &error),
    }
}

/// Returns the bearer token from the `Authorization` header. API clients and authenticating proxies
/// send this header.
fn bearer(headers: &HeaderMap) -> Option<&str> {
    let header = headers.get(AUTHORIZATION)?.to_str().ok()?;
    header.strip_prefix("Bearer ")
}

/// Returns the login page, showing a message that explains why the client has to retry.
fn unavailable(console: &Console, path: &str, error: &Unavailable) -> Response {
    let (status, text) = error.describe();
    login_response(console, path, status, Some(text))
}

fn login_response(
    console: &Console,
    path: &str,
    status: StatusCode,
    error: Option<&str>,
) -> Response {
    let cluster = console.cluster_name();
    let frame = Frame {
        has_cluster: true,
        path,
        cluster: &cluster,
        user: None,
    };
    (status, Html(login_page(frame, error))).into_response()
}

pub(crate) async fn login(
    State(console): State<Console>,
    client: ClientAddress,
    base: BasePath,
    body: Bytes,
) -> Response {
    match console.sessions.begin(client, &token(&body)).await {
        Ok(Some(session)) => redirect_with_session(&base, &session.id),
        Ok(None) => {
            let text =
                "The Kubernetes API server rejected this token. It may be invalid or expired.";
            login_response(&console, "/login", StatusCode::UNAUTHORIZED, Some(text))
        }
        Err(error) => unavailable(&console, "/login", &error),
    }
}

pub(crate) async fn logout(
    State(console): State<Console>,
    base: BasePath,
    headers: HeaderMap,
) -> Response {
    if let Some(id) = session_id(&base, &headers) {
        console.sessions.end(id);
    }
    redirect_with_session(&base, "")
}

/// Sets the session cookie to `id` and redirects to the Overview page.
fn redirect_with_session(base: &BasePath, id: &str) -> Response {
    let cookie = session_cookie(base, id);
    let headers = [(SET_COOKIE, &*cookie), (LOCATION, "./")];
    (StatusCode::SEE_OTHER, headers).into_response()
}

/// Returns the trimmed token in the login form, or an empty string if the field is missing.
fn token(form: &[u8]) -> String {
    let found = form_urlencoded::parse(form).find(|(key, _)| key == "token");
    found.map_or_default(|(_, value)| value.trim().to_owned())
}
