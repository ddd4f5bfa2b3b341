//! Streams live updates to an open page as server-sent events.

use std::time::Duration;

use async_stream::stream;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures::{Stream, StreamExt};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};
use trilby_console_core::{Content, fragment};

use crate::console::Console;
use crate::request::PageRequest;
use crate::sessions::{Credential, Session, sha256};

/// Maximum duration of a stream. When a stream closes, the browser reconnects immediately and is
/// authenticated again.
const MAX_DURATION: Duration = Duration::from_mins(4);

/// The updates of one open page.
pub(crate) struct Updates {
    console: Console,
    request: PageRequest,
    changes: watch::Receiver<()>,
    deadline: Instant,
    /// Digest of the HTML that the page currently shows.
    shown: String,
}

/// The next step of a stream.
enum Step {
    Show(Content),
    /// Notifies the user that the session has ended, and closes the stream.
    LogOut,
    Close,
}

impl Updates {
    pub(crate) fn new(
        console: Console,
        request: PageRequest,
        changes: watch::Receiver<()>,
    ) -> Self {
        Self {
            console,
            request,
            changes,
            deadline: Instant::now() + MAX_DURATION,
            shown: String::new(),
        }
    }

    /// Returns a response that sends `first`, and then sends the page again after every change.
    pub(crate) fn respond(self, first: Content) -> Response {
        let stopping = self.console.stopping.clone().cancelled_owned();
        let events = self.events(first).take_until(stopping);
        let events = Sse::new(events.map(Ok::<_, !>)).keep_alive(KeepAlive::default());
        // Turn off nginx's response buffering, which would delay the events.
        ([("x-accel-buffering", "no")], events).into_response()
    }

    fn events(mut self, first: Content) -> impl Stream<Item = Event> {
        stream! {
            let mut step = Step::Show(first);
            while let Step::Show(content) = step {
                if let Some(html) = self.render_if_changed(content) {
                    let tenant = self.request.caller.tenant();
                    let Ok(_unread) = self.console.unread.charge(tenant, &html) else {
                        tracing::debug!("closed an update stream, because too many updates are unread");
                        return;
                    };
                    yield event(html);
                }
                step = self.next_step().await;
            }
            if matches!(step, Step::LogOut) {
                yield event(self.render(Content::logged_out()));
            }
        }
    }

    fn render_if_changed(&mut self, content: Content) -> Option<String> {
        let html = self.render(content);
        let digest = sha256(&html);
        let has_changed = digest != self.shown;
        self.shown = digest;
        has_changed.then_some(html)
    }

    #[expect(
        clippy::needless_pass_by_value,
        reason = "an idle stream must not keep the content in memory"
    )]
    fn render(&self, content: Content) -> String {
        self.console.render(&self.request, &content, fragment)
    }

    async fn next_step(&mut self) -> Step {
        self.wait_for_change().await;
        let content = self.console.content(&self.request).await;
        // The session can end while the content is built, so check it afterward.
        if let Some(session) = self.ended_session() {
            return match session.credential {
                Credential::Cookie => Step::LogOut,
                // The token may still be valid. It is reviewed again when the browser reconnects.
                Credential::BearerToken => Step::Close,
            };
        }
        match content {
            Ok(content) if Instant::now() < self.deadline => {
                Step::Show(content.unwrap_or_else(Content::not_found))
            }
            _ => Step::Close,
        }
    }

    /// Waits until the content of the page may have changed.
    async fn wait_for_change(&mut self) {
        let page = self.request.page.as_ref();
        match page.and_then(|page| page.refresh_interval(&self.request.query)) {
            Some(interval) => sleep(interval).await,
            None => drop(timeout_at(self.deadline, self.changes.changed()).await),
        }
    }

    fn ended_session(&self) -> Option<&Session> {
        let session = self.request.caller.session();
        session.filter(|session| self.console.sessions.get(&session.id).is_none())
    }
}

fn event(html: String) -> Event {
    Event::default().data(html)
}
