//! Answers requests for pages, and keeps open ones up to date.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use async_stream::stream;
use axum::extract::{RawQuery, State};
use axum::http::header::ACCEPT;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse, Response};
use axum::{Extension, Json};
use console_core::{Content, Frame, Page, Query, Rights, document, fragment};
use futures::StreamExt;
use kube::{Client, Error};
use process::chain;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::cluster::Cluster;
use crate::oidc::Provider;
use crate::pods::{PodAccess, Pods};
use crate::reports::Tokens;
use crate::sessions::{Session, Sessions};

/// What pods say is asked for this often.
const ASK_AGAIN: Duration = Duration::from_secs(3);
/// For all pods of a page.
const ASK_TIMEOUT: Duration = Duration::from_secs(15);
/// Browsers come back at once after this, and are let in anew.
const LONGEST_STREAM: Duration = Duration::from_mins(4);

/// What answers take.
#[derive(Clone)]
pub(crate) struct Console {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) report_tokens: Tokens,
    pods: Pods,
    client: Client,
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
) -> Response {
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
    let content = match console.content(&request).await {
        Ok(Some(content)) => content,
        Ok(None) if accepts("text/html") => {
            let page = console.render(&request, &Content::not_found(), plain_document);
            return (StatusCode::NOT_FOUND, Html(page)).into_response();
        }
        Ok(None) => return missing(),
        Err(error) => {
            tracing::warn!(error = chain(&error), "cannot ask for somebody's rights");
            let text = "The API server does not say what you may see. Try again.\n";
            return (StatusCode::SERVICE_UNAVAILABLE, text).into_response();
        }
    };
    if accepts("text/event-stream") {
        console.stream(request, content, changes).into_response()
    } else if accepts("application/json") {
        Json(content.to_json()).into_response()
    } else {
        Html(console.render(&request, &content, document)).into_response()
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
            client,
            stopping,
        }
    }

    /// What a page says to whoever looks at it: the one place where rights meet facts. Nothing is left of
    /// it when a session ends.
    async fn content(&self, request: &PageRequest) -> Result<Option<Content>, Error> {
        let Some(page) = request.page.as_ref().filter(|_| self.is_logged_in(request)) else {
            return Ok(None);
        };
        let rights = match &request.caller {
            Caller::Local => Arc::new(Rights::all()),
            Caller::LoggedIn(session) => {
                let namespaces = self.cluster.with(|known| known.facts.namespaces());
                session.rights(&self.client, namespaces).await?
            }
        };
        let requests = self.cluster.with(|known| {
            let view = known.view(&rights);
            page.requests(view, &request.query)
        });
        let answers = self.pods.ask(requests, ASK_TIMEOUT);
        let answers: Vec<_> = answers.collect().await;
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

    /// The page whenever it differs from what was sent last.
    fn stream(
        self,
        request: PageRequest,
        first: Content,
        mut changes: watch::Receiver<()>,
    ) -> impl IntoResponse {
        let stopping = self.stopping.clone();
        let changes = stream! {
            let mut last = String::new();
            let (end, mut content) = (Instant::now() + LONGEST_STREAM, Some(first));
            while let Some(current) = content.filter(|_| Instant::now() < end) {
                let text = self.render(&request, &current, fragment);
                if text != last {
                    yield Ok::<_, Infallible>(Event::default().data(&text));
                    last = text;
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
