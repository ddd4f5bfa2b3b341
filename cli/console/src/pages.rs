//! Serves pages in the format that the client accepts.

use axum::Extension;
use axum::extract::State;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use trilby_console_core::{Content, Frame, Query, document};

use crate::console::Console;
use crate::error::Unavailable;
use crate::request::{Caller, PageRequest};
use crate::updates::Updates;

const HTML: &str = "text/html; charset=utf-8";
const JSON: &str = "application/json";
const NOT_FOUND: &str =
    "The requested page does not exist, or you do not have permission to view it.\n";

/// Serves any page as HTML, as JSON, or as a stream of server-sent events, depending on the
/// `Accept` header.
pub(crate) async fn page(
    State(console): State<Console>,
    Extension(caller): Extension<Caller>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Unavailable> {
    let request = PageRequest::new(caller, &uri, Query::parse(uri.query().unwrap_or_default()));
    let accept = headers.get(ACCEPT).and_then(|value| value.to_str().ok());
    let accepts = |kind| accept.is_some_and(|accept| accept.contains(kind));
    // Subscribe before building the content, so that no change is missed.
    let changes = console.cluster.changes();
    match console.content(&request).await? {
        Some(content) if accepts("text/event-stream") => {
            Ok(Updates::new(console, request, changes).respond(content))
        }
        Some(content) if accepts(JSON) => {
            respond(&console, &request, JSON, content.to_json().to_string())
        }
        Some(content) => {
            let page = console.render(&request, &content, document);
            respond(&console, &request, HTML, page)
        }
        None if accepts("text/html") => error_page(
            &console,
            &request,
            StatusCode::NOT_FOUND,
            &Content::not_found(),
        ),
        None => Ok((StatusCode::NOT_FOUND, NOT_FOUND).into_response()),
    }
}

/// Returns `content` as a page without live updates, which would remove the error.
pub(crate) fn error_page(
    console: &Console,
    request: &PageRequest,
    status: StatusCode,
    content: &Content,
) -> Result<Response, Unavailable> {
    let page = console.render(request, content, paused_document);
    Ok((status, respond(console, request, HTML, page)?).into_response())
}

fn paused_document(frame: Frame<'_>, content: &Content, query: &Query) -> String {
    document(frame, content, &query.paused())
}

fn respond(
    console: &Console,
    request: &PageRequest,
    content_type: &'static str,
    page: String,
) -> Result<Response, Unavailable> {
    let body = console.unread.body(request.caller.tenant(), page)?;
    Ok(([(CONTENT_TYPE, content_type)], body).into_response())
}
