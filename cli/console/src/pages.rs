//! Answers requests for pages, and keeps open ones up to date.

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
use trilby_check::{LARGEST_SUM, PodAccess, Pods, max_bytes};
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

/// What pods say is asked for this often.
const ASK_AGAIN: Duration = Duration::from_secs(3);
/// For all pods of a page.
const ASK_TIMEOUT: Duration = Duration::from_secs(15);
/// Browsers come back at once after this, and are let in anew.
const LONGEST_STREAM: Duration = Duration::from_mins(4);
/// Memory for the pod responses of all pages, in bytes. Each tenant can use [`LARGEST_SUM`] of it.
const POD_RESPONSE_BYTES: usize = 3 * LARGEST_SUM;
/// Maximum size of the pages that the clients of one tenant have not read yet, in bytes.
const UNREAD_BYTES: usize = 16 << 20;

const HTML: &str = "text/html; charset=utf-8";
const JSON: &str = "application/json";

/// What answers take.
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

/// Who asks, as the listener knows.
#[derive(Clone)]
pub(crate) enum Caller {
    /// Somebody on this machine, or in this pod. They may see what the console sees.
    Local,
    /// Somebody who logged in.
    LoggedIn(Session),
}

/// What somebody looks at.
struct PageRequest {
    caller: Caller,
    path: String,
    /// None if the path is that of no page.
    page: Option<Page>,
    query: Query,
}

/// The page of any address: as HTML, as JSON, or as a stream of what changes of it.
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
    let accept = headers.get(ACCEPT).and_then(|it| it.to_str().ok());
    let accepts = |kind| accept.is_some_and(|it| it.contains(kind));
    // Before the content is made, so that no change is missed.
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

/// A page that is not kept up to date.
fn plain_document(frame: Frame<'_>, content: &Content, _: &Query) -> String {
    document(frame, content, &Query::parse("live=off"))
}

fn missing() -> Response {
    let text = "There is no such page, or you have no right to see it.\n";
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
            pod_response_bytes: FairLimiter::new(POD_RESPONSE_BYTES, LARGEST_SUM),
            unread_bytes: Quota::new(UNREAD_BYTES),
            authorizer: Arc::new(Authorizer::new(client)),
            stopping,
        }
    }

    /// What a page says to whoever looks at it: the one place where rights meet facts. Nothing is left of
    /// it when a session ends.
    async fn content(&self, request: &PageRequest) -> Result<Option<Content>, Unavailable> {
        let Some(page) = request.page.as_ref().filter(|_| self.is_logged_in(request)) else {
            return Ok(None);
        };
        let rights = match &request.caller {
            Caller::Local => Arc::new(Rights::all()),
            Caller::LoggedIn(session) => {
                let namespaces = || self.cluster.with(|known| known.facts.namespaces());
                self.authorizer.rights(session, namespaces).await?
            }
        };
        let requests = self.cluster.with(|known| {
            let view = known.view(&rights);
            page.requests(view, &request.query)
        });
        let _memory = match max_bytes(&requests) {
            // A page that needs no pod must not queue behind the pages that do.
            0 => None,
            bytes => Some(
                self.pod_response_bytes
                    .acquire(request.caller.tenant(), bytes)
                    .await?,
            ),
        };
        let answers = self.pods.collect(requests, ASK_TIMEOUT).await;
        Ok(self.cluster.with(|known| {
            let view = known.view(&rights);
            let content = page.content(view, &request.query, &answers)?;
            Some(
                content
                    .with_caveat(rights.missing())
                    .with_caveat(known.caveat()),
            )
        }))
    }

    /// Charges a rendered page to its tenant until the returned share is dropped.
    fn charge(&self, tenant: Tenant, page: &str) -> Result<Share<Tenant>, Unavailable> {
        let bytes = page.len().min(UNREAD_BYTES);
        let share = self.unread_bytes.try_take_many(tenant, bytes);
        share.ok_or(Unavailable::Overloaded)
    }

    /// Returns a response that stays charged to its tenant until the client has read it.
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
        self.cluster.with(|known| known.report.name.clone())
    }

    fn render(
        &self,
        request: &PageRequest,
        content: &Content,
        how: fn(Frame<'_>, &Content, &Query) -> String,
    ) -> String {
        let name = self.cluster_name();
        let person = match &request.caller {
            Caller::Local => None,
            Caller::LoggedIn(session) => session.user.username.as_deref(),
        };
        let frame = Frame {
            path: &request.path,
            cluster: &name,
            person,
        };
        how(frame, content, &request.query)
    }

    /// Returns the event for `content` and its charge, or `None` if the page has not changed.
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

    /// The page whenever it differs from what was sent last.
    fn stream(
        self,
        request: PageRequest,
        first: Content,
        mut changes: watch::Receiver<()>,
    ) -> impl IntoResponse {
        let stopping = self.stopping.clone();
        let changes = stream! {
            let mut last_digest = String::new();
            let (end, mut content) = (Instant::now() + LONGEST_STREAM, Some(first));
            while let Some(current) = content.filter(|_| Instant::now() < end) {
                let Ok(update) = self.update(&request, current, &mut last_digest) else {
                    break;
                };
                if let Some((event, _share)) = update {
                    yield Ok::<_, Infallible>(event);
                }
                if request.page.as_ref().is_some_and(Page::asks_pods) {
                    sleep(ASK_AGAIN).await;
                } else {
                    let _ = timeout_at(end, changes.changed()).await;
                }
                let next = self.content(&request).await.ok();
                content = next.map(|it| it.unwrap_or_else(Content::not_found));
                if !self.is_logged_in(&request) {
                    let text = self.render(&request, &Content::logged_out(), fragment);
                    yield Ok(Event::default().data(text));
                    break;
                }
            }
        };
        let changes = changes.take_until(stopping.cancelled_owned());
        // nginx would keep what comes until it is much.
        let headers = [("x-accel-buffering", "no")];
        (headers, Sse::new(changes).keep_alive(KeepAlive::default()))
    }
}
