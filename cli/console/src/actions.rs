//! Applies the workflow actions that a user has confirmed. They are the only changes that the
//! console makes.

use axum::Extension;
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Redirect, Response};
use trilby_check::NO_WORKER;
use trilby_console_core::workflow::Action;
use trilby_console_core::{Content, Page, Query};

use crate::console::Console;
use crate::error::Unavailable;
use crate::pages::error_page;
use crate::request::{Caller, PageRequest};

/// Applies the action in `form` to the instance that the URL names, and redirects to the result. If
/// the action fails, the response is the confirmation form with the cause.
pub(crate) async fn apply(
    State(console): State<Console>,
    Extension(caller): Extension<Caller>,
    uri: Uri,
    form: String,
) -> Result<Response, Unavailable> {
    let request = PageRequest::new(caller, &uri, Query::parse(&form));
    let viewer = console.viewer(&request.caller).await?;
    let target = console.with_view(&viewer, |view, _| {
        request.page.as_ref()?.writable_instance(view)
    });
    let Some((port, id)) = target else {
        let text = "This console cannot change the instance. It is read-only, or the app has no ready sidecar.\n";
        return Ok((StatusCode::FORBIDDEN, text).into_response());
    };
    let (status, cause) = match Action::parse(&request.query) {
        Err(cause) => (StatusCode::BAD_REQUEST, cause.to_owned()),
        // daprd would retry for 15 seconds before it fails.
        Ok(_) if console.lacks_worker(&viewer, &request).await? => {
            (StatusCode::CONFLICT, NO_WORKER.to_owned())
        }
        Ok(action) => match console.lookups.apply(port, id, action).await {
            Ok(next) => return Ok(Redirect::to(&Page::sibling_instance(&next)).into_response()),
            Err(cause) => (StatusCode::BAD_GATEWAY, cause),
        },
    };
    let error = format!("Failed to change the instance: {cause}.");
    let content = console.content(&request).await?;
    let content = content.unwrap_or_else(Content::not_found);
    error_page(
        &console,
        &request,
        status,
        &content.with_caveat(Some(error)),
    )
}
