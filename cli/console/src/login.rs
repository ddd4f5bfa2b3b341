//! Login with a Kubernetes token or an OIDC provider, and logout.

use axum::body::Bytes;
use axum::extract::{RawQuery, Request, State};
use axum::http::header::{AUTHORIZATION, LOCATION, REFRESH, SET_COOKIE};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse, Response};
use trilby_console_core::{Frame, login as login_page};
use trilby_runtime::{BoxError, chain};

use crate::cookies::{BasePath, OIDC_ATTEMPT, SESSION};
use crate::error::Unavailable;
use crate::limits::ClientAddress;
use crate::oidc::Attempt;
use crate::pages::{Caller, Console};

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
        None => Ok(SESSION
            .get(&base, request.headers())
            .and_then(|id| console.sessions.get(id))),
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
pub(crate) fn bearer(headers: &HeaderMap) -> Option<&str> {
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
        username: None,
    };
    (
        status,
        Html(login_page(frame, console.oidc.is_some(), error)),
    )
        .into_response()
}

pub(crate) async fn login(
    State(console): State<Console>,
    client: ClientAddress,
    base: BasePath,
    body: Bytes,
) -> Response {
    match console.sessions.begin(client, &field(&body, "token")).await {
        Ok(Some(session)) => redirect_with_session(&base, &session.id),
        Ok(None) => {
            let text =
                "The Kubernetes API server rejected this token. It may be invalid or expired.";
            login_response(&console, "/login", StatusCode::UNAUTHORIZED, Some(text))
        }
        Err(error) => unavailable(&console, "/login", &error),
    }
}

/// Starts an OIDC login by redirecting the browser to the provider.
pub(crate) async fn oidc_login(State(console): State<Console>, base: BasePath) -> Response {
    let Some(provider) = &console.oidc else {
        return StatusCode::NOT_FOUND.into_response();
    };
    match provider.begin().await {
        Ok((url, attempt)) => {
            let cookie = OIDC_ATTEMPT.set(&base, &attempt.to_cookie());
            let headers = [(SET_COOKIE, cookie), (LOCATION, url)];
            (StatusCode::SEE_OTHER, headers).into_response()
        }
        Err(error) => oidc_failed(&console, &error),
    }
}

/// Completes an OIDC login. The `state` parameter must match the cookie that the browser received
/// when it started the login.
pub(crate) async fn oidc_callback(
    State(console): State<Console>,
    client: ClientAddress,
    base: BasePath,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Response {
    let query = query.unwrap_or_default();
    let [state, code, error] = ["state", "code", "error"].map(|name| field(query.as_bytes(), name));
    let cookie = OIDC_ATTEMPT.get(&base, &headers);
    let attempt = cookie.and_then(|cookie| Attempt::from_cookie(cookie, &state));
    let Some((provider, attempt)) = console.oidc.as_ref().zip(attempt) else {
        let text = "This login attempt has expired, or was started in another browser or at another URL. \
             Try again.";
        return login_response(&console, "/login", StatusCode::UNAUTHORIZED, Some(text));
    };
    if code.is_empty() {
        return oidc_failed(
            &console,
            &format!("the OIDC provider returned an error: {error:.64}").into(),
        );
    }
    let exchange = Box::pin(provider.user(&code, attempt));
    match provider.limiter.run(client, exchange).await {
        Ok(Ok(user)) => {
            tracing::info!(user = ?user.username, groups = ?user.groups, "user logged in with OIDC");
            let cookie = SESSION.set(&base, &console.sessions.begin_as(user).id);
            // Use a `Refresh` header instead of a redirect. Browsers do not send `SameSite=Strict`
            // cookies in a redirect chain that started at another site.
            (
                [(SET_COOKIE, &*cookie), (REFRESH, "0; url=./")],
                "Logged in.\n",
            )
                .into_response()
        }
        Ok(Err(error)) => oidc_failed(&console, &error),
        Err(error) => unavailable(&console, "/login", &error),
    }
}

fn oidc_failed(console: &Console, error: &BoxError) -> Response {
    let text = format!("Single sign-on failed: {}", chain(&**error));
    login_response(console, "/login", StatusCode::UNAUTHORIZED, Some(&text))
}

pub(crate) async fn logout(
    State(console): State<Console>,
    base: BasePath,
    headers: HeaderMap,
) -> Response {
    if let Some(id) = SESSION.get(&base, &headers) {
        console.sessions.end(id);
    }
    redirect_with_session(&base, "")
}

/// Sets the session cookie to `id` and redirects to the Overview page.
fn redirect_with_session(base: &BasePath, id: &str) -> Response {
    let cookie = SESSION.set(base, id);
    let headers = [(SET_COOKIE, &*cookie), (LOCATION, "./")];
    (StatusCode::SEE_OTHER, headers).into_response()
}

/// Returns the trimmed value of a field in a URL-encoded form or query string, or an empty string
/// if the field is missing.
fn field(form: &[u8], name: &str) -> String {
    let found = form_urlencoded::parse(form).find(|(key, _)| key == name);
    found
        .map(|(_, value)| value.trim().to_owned())
        .unwrap_or_default()
}
