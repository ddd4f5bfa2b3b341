//! Serves page requests, and streams live updates to open pages.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use async_stream::stream;
use axum::Extension;
use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use kube::Client;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;
use trilby_check::{MAX_TOTAL_RESPONSE_BYTES, PodAccess, Pods, max_bytes};
use trilby_console_core::{Content, Frame, Page, Query, Rights, document, fragment};
use trilby_net::{Quota, Share};

use crate::access::Authorizer;
use crate::cluster::Cluster;
use crate::error::Unavailable;
use crate::limits::FairLimiter;
use crate::oidc::Provider;
use crate::reports::Tokens;
use crate::sessions::{Session, Sessions, sha256};
use crate::tenant::Tenant;

/// Refresh interval of open pages that query pods.
const POD_REFRESH_INTERVAL: Duration = Duration::from_secs(3);
/// Timeout for all pod requests of one page.
const POD_REQUESTS_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum duration of an update stream. When the stream ends, the browser reconnects immediately
/// and is authenticated again.
const MAX_STREAM_DURATION: Duration = Duration::from_mins(4);
/// Memory budget for the pod responses of all pages, in bytes. Each tenant can use up to
/// [`MAX_TOTAL_RESPONSE_BYTES`] of this budget.
const POD_RESPONSE_BYTES: usize = 3 * MAX_TOTAL_RESPONSE_BYTES;
/// Per-tenant limit on the total size of rendered pages that clients have not read yet, in bytes.
const UNREAD_BYTES: usize = 16 << 20;

const HTML: &str = "text/html; charset=utf-8";
const JSON: &str = "application/json";

/// The state that all request handlers share.
#[derive(Clone)]
pub(crate) struct Console {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) report_tokens: Tokens,
    pods: Pods,
    pod_response_bytes: FairLimiter<Tenant>,
    unread_bytes: Quota<Tenant>,
    authorizer: Arc<Authorizer>,
    pub(crate) sessions: Sessions,
    pub(crate) oidc: Option<Arc<Provider>>,
    stopping: CancellationToken,
}

/// The identity of the client, as determined by the listener that received the request.
#[derive(Clone)]
pub(crate) enum Caller {
    /// A client of the local listener, on the same host or in the same pod. It can see everything
    /// that the console can read.
    Local,
    /// An authenticated user of the login listener.
    LoggedIn(Session),
}

/// A parsed request for a page.
struct PageRequest {
    caller: Caller,
    path: String,
    /// The requested page, or `None` if the path is unknown.
    page: Option<Page>,
    query: Query,
}

/// Serves any page as HTML, as JSON, or as a stream of server-sent events, depending on the
/// `Accept` header.
pub(crate) async fn page(
    State(console): State<Console>,
    Extension(caller): Extension<Caller>,
    uri: Uri,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, Unavailable> {
    let page = Page::parse(uri.path());
    let (path, query) = (
        uri.path().to_owned(),
        Query::parse(&query.unwrap_or_default()),
    );
    let request = PageRequest {
        caller,
        path,
        page,
        query,
    };
    let accept = headers.get(ACCEPT).and_then(|value| value.to_str().ok());
    let accepts = |kind| accept.is_some_and(|accept| accept.contains(kind));
    // Subscribe before building the content, so that no change is missed.
    let changes = console.cluster.changes();
    let tenant = request.caller.tenant();
    match console.content(&request).await? {
        Some(content) if accepts("text/event-stream") => {
            Ok(console.stream(request, content, changes).into_response())
        }
        Some(content) if accepts(JSON) => {
            console.respond(tenant, JSON, content.to_json().to_string())
        }
        Some(content) => {
            console.respond(tenant, HTML, console.render(&request, &content, document))
        }
        None if accepts("text/html") => {
            let page = console.render(&request, &Content::not_found(), plain_document);
            Ok((StatusCode::NOT_FOUND, console.respond(tenant, HTML, page)?).into_response())
        }
        None => Ok(missing()),
    }
}

/// Renders an HTML document with live updates turned off.
fn plain_document(frame: Frame<'_>, content: &Content, _: &Query) -> String {
    document(frame, content, &Query::parse("live=off"))
}

fn missing() -> Response {
    let text = "The requested page does not exist, or you do not have permission to view it.\n";
    (StatusCode::NOT_FOUND, text).into_response()
}

// === impl Caller ===

impl Caller {
    fn tenant(&self) -> Tenant {
        match self {
            Self::Local => Tenant::Local,
            Self::LoggedIn(session) => session.tenant.clone(),
        }
    }
}

// === impl Console ===

impl Console {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        client: Client,
        pod_access: PodAccess,
        stopping: CancellationToken,
    ) -> Self {
        Self {
            cluster,
            report_tokens: Tokens::default(),
            pods: Pods::new(client.clone(), pod_access),
            sessions: Sessions::new(client.clone()),
            oidc: None,
            pod_response_bytes: FairLimiter::new(POD_RESPONSE_BYTES, MAX_TOTAL_RESPONSE_BYTES),
            unread_bytes: Quota::new(UNREAD_BYTES),
            authorizer: Arc::new(Authorizer::new(client)),
            stopping,
        }
    }

    /// Builds the content of a page for the caller. This is the only place that applies a caller's
    /// rights to the cluster state.
    ///
    /// Returns `None` if the page does not exist or is not visible, or if the session has ended.
    async fn content(&self, request: &PageRequest) -> Result<Option<Content>, Unavailable> {
        let Some(page) = request.page.as_ref().filter(|_| self.is_logged_in(request)) else {
            return Ok(None);
        };
        let rights = match &request.caller {
            Caller::Local => Arc::new(Rights::all()),
            Caller::LoggedIn(session) => {
                let namespaces = || self.cluster.with(|state| state.facts.namespaces());
                self.authorizer.rights(session, namespaces).await?
            }
        };
        let requests = self.cluster.with(|state| {
            let view = state.view(&rights);
            page.requests(view, &request.query)
        });
        let _memory = match max_bytes(&requests) {
            // A page that queries no pods must not queue behind the pages that do.
            0 => None,
            bytes => Some(
                self.pod_response_bytes
                    .acquire(request.caller.tenant(), bytes)
                    .await?,
            ),
        };
        let responses = self.pods.collect(requests, POD_REQUESTS_TIMEOUT).await;
        Ok(self.cluster.with(|state| {
            let view = state.view(&rights);
            let content = page.content(view, &request.query, &responses)?;
            Some(
                content
                    .with_caveat(rights.missing())
                    .with_caveat(state.caveat()),
            )
        }))
    }

    /// Counts the size of a rendered page against the tenant's quota of unread bytes. Dropping the
    /// returned `Share` releases these bytes from the quota.
    fn charge(&self, tenant: Tenant, page: &str) -> Result<Share<Tenant>, Unavailable> {
        let bytes = page.len().min(UNREAD_BYTES);
        let share = self.unread_bytes.try_take_many(tenant, bytes);
        share.ok_or(Unavailable::Overloaded)
    }

    /// Returns a response for `page`. The page counts against the tenant's quota of unread bytes
    /// until the client has read the response.
    fn respond(
        &self,
        tenant: Tenant,
        content_type: &'static str,
        page: String,
    ) -> Result<Response, Unavailable> {
        let share = self.charge(tenant, &page)?;
        // The server polls a body again only after it has flushed the previous chunk.
        let body = Body::from_stream(stream! {
            yield Ok::<_, Infallible>(page);
            drop(share);
        });
        Ok(([(CONTENT_TYPE, content_type)], body).into_response())
    }

    fn is_logged_in(&self, request: &PageRequest) -> bool {
        match &request.caller {
            Caller::Local => true,
            Caller::LoggedIn(session) => self.sessions.get(&session.id).is_some(),
        }
    }

    pub(crate) fn cluster_name(&self) -> String {
        self.cluster.with(|state| state.report.name.clone())
    }

    fn render(
        &self,
        request: &PageRequest,
        content: &Content,
        renderer: fn(Frame<'_>, &Content, &Query) -> String,
    ) -> String {
        let name = self.cluster_name();
        let username = match &request.caller {
            Caller::Local => None,
            Caller::LoggedIn(session) => session.user.username.as_deref(),
        };
        let frame = Frame {
            path: &request.path,
            cluster: &name,
            username,
        };
        renderer(frame, content, &request.query)
    }

    /// Returns the update event for `content` and the quota reservation for that event. Returns
    /// `None` if the page has not changed.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "an idle stream must not keep the content in memory"
    )]
    fn update(
        &self,
        request: &PageRequest,
        content: Content,
        last_digest: &mut String,
    ) -> Result<Option<(Event, Share<Tenant>)>, Unavailable> {
        let text = self.render(request, &content, fragment);
        let digest = sha256(&text);
        if digest == *last_digest {
            return Ok(None);
        }
        *last_digest = digest;
        let share = self.charge(request.caller.tenant(), &text)?;
        Ok(Some((Event::default().data(text), share)))
    }

    /// Returns a stream of server-sent events. The stream sends the page again after every change.
    fn stream(
        self,
        request: PageRequest,
        first: Content,
        mut changes: watch::Receiver<()>,
    ) -> impl IntoResponse {
        let stopping = self.stopping.clone();
        let changes = stream! {
            let mut last_digest = String::new();
            let (deadline, mut content) = (Instant::now() + MAX_STREAM_DURATION, Some(first));
            while let Some(current) = content.filter(|_| Instant::now() < deadline) {
                let Ok(update) = self.update(&request, current, &mut last_digest) else {
                    break;
                };
                if let Some((event, _share)) = update {
                    yield Ok::<_, Infallible>(event);
                }
                if request.page.as_ref().is_some_and(Page::queries_pods) {
                    sleep(POD_REFRESH_INTERVAL).await;
                } else {
                    let _ = timeout_at(deadline, changes.changed()).await;
                }
                let next = self.content(&request).await.ok();
                content = next.map(|content| content.unwrap_or_else(Content::not_found));
                if !self.is_logged_in(&request) {
                    let text = self.render(&request, &Content::logged_out(), fragment);
                    yield Ok(Event::default().data(text));
                    break;
                }
            }
        };
        let changes = changes.take_until(stopping.cancelled_owned());
        // Turn off nginx's response buffering, which would delay the events.
        let headers = [("x-accel-buffering", "no")];
        (headers, Sse::new(changes).keep_alive(KeepAlive::default()))
    }
}
