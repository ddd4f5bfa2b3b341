//! Serves page requests, and streams live updates to open pages.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use async_stream::stream;
use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use futures::future::OptionFuture;
use kube::Client;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;
use trilby_check::{MAX_TOTAL_RESPONSE_BYTES, PodAccess, Pods, max_bytes};
use trilby_console_core::{
    Content, Features, Frame, LocalSidecar, Page, Query, Rights, View, document, fragment,
};
use trilby_net::{Quota, Share};
use trilby_runtime::now;

use crate::access::Authorizer;
use crate::cluster::{Cluster, ClusterState};
use crate::error::Unavailable;
use crate::limits::FairLimiter;
use crate::lookups::{Lookups, MAX_LOOKUP_BYTES, local_sidecars};
use crate::oidc::Provider;
use crate::reports::Tokens;
use crate::sessions::{Session, Sessions, sha256};
use crate::tenant::Tenant;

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
    pub(crate) lookups: Lookups,
    /// False if the console shows the sidecars on its own host instead of a cluster.
    pub(crate) has_cluster: bool,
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
pub(crate) struct PageRequest {
    pub(crate) caller: Caller,
    path: String,
    /// The requested page, or `None` if the path is unknown.
    pub(crate) page: Option<Page>,
    pub(crate) query: Query,
}

/// Everything that determines what one caller sees, apart from the cluster's state.
pub(crate) struct Viewer {
    rights: Arc<Rights>,
    features: Features,
    local_sidecars: Option<Vec<LocalSidecar>>,
}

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
fn plain_document(frame: Frame<'_>, content: &Content, query: &Query) -> String {
    document(frame, content, &query.paused())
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

// === impl PageRequest ===

impl PageRequest {
    pub(crate) fn new(caller: Caller, uri: &Uri, query: Query) -> Self {
        Self {
            caller,
            path: uri.path().to_owned(),
            page: Page::parse(uri.path()),
            query,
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
            lookups: Lookups::new(client.clone()),
            has_cluster: true,
            pods: Pods::new(client.clone(), pod_access),
            sessions: Sessions::new(client.clone()),
            oidc: None,
            pod_response_bytes: FairLimiter::new(POD_RESPONSE_BYTES, MAX_TOTAL_RESPONSE_BYTES),
            unread_bytes: Quota::new(UNREAD_BYTES),
            authorizer: Arc::new(Authorizer::new(client)),
            stopping,
        }
    }

    /// Looks up what `caller` can see and do.
    pub(crate) async fn viewer(&self, caller: &Caller) -> Result<Viewer, Unavailable> {
        let rights = match caller {
            Caller::Local => Arc::new(Rights::all()),
            Caller::LoggedIn(session) => {
                let namespaces = || self.cluster.with(|state| state.facts.namespaces());
                self.authorizer.rights(session, namespaces).await?
            }
        };
        Ok(Viewer {
            rights,
            features: self.lookups.features(matches!(caller, Caller::Local)),
            local_sidecars: if self.has_cluster {
                None
            } else {
                Some(local_sidecars().await)
            },
        })
    }

    /// Calls `read` with the view of `viewer`. This is the only place that applies a caller's
    /// rights to the cluster state.
    pub(crate) fn with_view<T>(
        &self,
        viewer: &Viewer,
        read: impl FnOnce(View<'_>, &ClusterState) -> T,
    ) -> T {
        self.cluster.with(|state| {
            let view = state
                .view(&viewer.rights)
                .at(now())
                .with_features(viewer.features);
            read(
                view.with_local_sidecars(viewer.local_sidecars.as_deref()),
                state,
            )
        })
    }

    /// Builds the content of a page for the caller.
    ///
    /// Returns `None` if the page does not exist or is not visible, or if the session has ended.
    async fn content(&self, request: &PageRequest) -> Result<Option<Content>, Unavailable> {
        let Some(page) = request.page.as_ref().filter(|_| self.is_logged_in(request)) else {
            return Ok(None);
        };
        let viewer = self.viewer(&request.caller).await?;
        let query = &request.query;
        let (requests, lookup) = self.with_view(&viewer, |view, _| {
            (page.requests(view, query), page.lookup(view, query))
        });
        let bytes = max_bytes(&requests) + lookup.as_ref().map_or(0, |_| MAX_LOOKUP_BYTES);
        let _memory = match bytes.min(MAX_TOTAL_RESPONSE_BYTES) {
            // A page that sends no requests must not queue behind the pages that do.
            0 => None,
            bytes => Some(
                self.pod_response_bytes
                    .acquire(request.caller.tenant(), bytes)
                    .await?,
            ),
        };
        let found = OptionFuture::from(lookup.map(|lookup| self.lookups.find(lookup)));
        let (responses, found) =
            tokio::join!(self.pods.collect(requests, POD_REQUESTS_TIMEOUT), found);
        Ok(self.with_view(&viewer, |view, state| {
            let content = page.content(view.with_found(found.as_ref()), query, &responses)?;
            Some(
                content
                    .with_caveat(viewer.rights.missing())
                    .with_caveat(state.caveat()),
            )
        }))
    }

    /// Returns the requested page with `error` at its top. The page has no live updates, which
    /// would remove the error.
    pub(crate) async fn page_with_error(
        &self,
        request: &PageRequest,
        error: String,
    ) -> Result<Response, Unavailable> {
        let content = self
            .content(request)
            .await?
            .unwrap_or_else(Content::not_found);
        let page = self.render(request, &content.with_caveat(Some(error)), plain_document);
        self.respond(request.caller.tenant(), HTML, page)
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
            has_cluster: self.has_cluster,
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
            let deadline = Instant::now() + MAX_STREAM_DURATION;
            let mut content = Some(first);
            while let Some(current) = content.filter(|_| Instant::now() < deadline) {
                let Ok(update) = self.update(&request, current, &mut last_digest) else {
                    break;
                };
                if let Some((event, _share)) = update {
                    yield Ok::<_, Infallible>(event);
                }
                if let Some(interval) = request.page.as_ref().and_then(|page| page.refresh_interval(&request.query)) {
                    sleep(interval).await;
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
