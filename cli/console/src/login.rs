//! Login and logout: by a token of Kubernetes, or at an OIDC provider.

use axum::body::Bytes;
use axum::extract::{RawQuery, Request, State};
use axum::http::header::{AUTHORIZATION, LOCATION, REFRESH, SET_COOKIE};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse, Response};
use trilby_console_core::{Frame, login as login_page};
use trilby_runtime::{BoxError, chain};

use crate::cookies::{BasePath, SESSION, VERIFIER};
use crate::error::Unavailable;
use crate::limits::ClientAddress;
use crate::pages::{Caller, Console};
use crate::sessions::{random, sha256};

/// Lets in who is logged in, and shows others where to do that.
pub(crate) async fn is_known(
    State(console): State<Console>,
    client: ClientAddress,
    base: BasePath,
    mut request: Request,
    next: Next,
) -> Response {
    let session = match bearer(request.headers()) {
        Some(token) => console.sessions.of_token(client, token).await,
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
        Ok(None) => ask(&console, path, StatusCode::UNAUTHORIZED, None),
        Err(error) => unavailable(&console, path, &error),
    }
}

/// The token of a program, or of a proxy that logs people in.
pub(crate) fn bearer(headers: &HeaderMap) -> Option<&str> {
    let header = headers.get(AUTHORIZATION)?.to_str().ok()?;
    header.strip_prefix("Bearer ")
}

/// Returns the login page with the reason why the client has to retry.
fn unavailable(console: &Console, path: &str, error: &Unavailable) -> Response {
    let (status, text) = error.describe();
    ask(console, path, status, Some(text))
}

fn ask(console: &Console, path: &str, status: StatusCode, refused: Option<&str>) -> Response {
    let cluster = console.cluster_name();
    let frame = Frame {
        path,
        cluster: &cluster,
        person: None,
    };
    (
        status,
        Html(login_page(frame, console.oidc.is_some(), refused)),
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
        Ok(Some(session)) => enter(&base, &session.id),
        Ok(None) => {
            let text = "The API server does not accept this token.";
            ask(&console, "/login", StatusCode::UNAUTHORIZED, Some(text))
        }
        Err(error) => unavailable(&console, "/login", &error),
    }
}

/// Sends the browser to the provider.
pub(crate) async fn oidc_login(State(console): State<Console>, base: BasePath) -> Response {
    let Some(provider) = &console.oidc else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let verifier = random();
    let cookie = VERIFIER.set(&base, &verifier);
    match provider.authorization_url(&verifier).await {
        Ok(url) => (
            StatusCode::SEE_OTHER,
            [(SET_COOKIE, cookie), (LOCATION, url)],
        )
            .into_response(),
        Err(error) => oidc_failed(&console, &error),
    }
}

/// Takes the browser back from the provider, if it is the one that went there.
pub(crate) async fn oidc_callback(
    State(console): State<Console>,
    client: ClientAddress,
    base: BasePath,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Response {
    let query = query.unwrap_or_default();
    let [state, code, error] = ["state", "code", "error"].map(|it| field(query.as_bytes(), it));
    let verifier = VERIFIER
        .get(&base, &headers)
        .filter(|it| sha256(it) == state);
    let Some((provider, verifier)) = console.oidc.as_ref().zip(verifier) else {
        let text =
            "This login has expired, or began in another browser or at another address. Try again.";
        return ask(&console, "/login", StatusCode::UNAUTHORIZED, Some(text));
    };
    if code.is_empty() {
        return oidc_failed(
            &console,
            &format!("the provider answered {error:.64}").into(),
        );
    }
    let exchange = provider.user(&code, verifier);
    match provider.limiter.run(client, exchange).await {
        Ok(Ok(user)) => {
            tracing::info!(user = ?user.username, groups = ?user.groups, "logged in by OIDC");
            let cookie = SESSION.set(&base, &console.sessions.begin_as(user).id);
            // No redirect: after one that began at another site, browsers send no strict cookie.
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
    ask(console, "/login", StatusCode::UNAUTHORIZED, Some(&text))
}

pub(crate) async fn logout(
    State(console): State<Console>,
    base: BasePath,
    headers: HeaderMap,
) -> Response {
    if let Some(id) = SESSION.get(&base, &headers) {
        console.sessions.end(id);
    }
    enter(&base, "")
}

/// To the first page, with this session.
fn enter(base: &BasePath, id: &str) -> Response {
    let cookie = SESSION.set(base, id);
    let headers = [(SET_COOKIE, &*cookie), (LOCATION, "./")];
    (StatusCode::SEE_OTHER, headers).into_response()
}

/// Of a form or a query; empty if it is missing.
fn field(form: &[u8], name: &str) -> String {
    let found = form_urlencoded::parse(form).find(|it| it.0 == name);
    found.map(|it| it.1.trim().to_owned()).unwrap_or_default()
}
