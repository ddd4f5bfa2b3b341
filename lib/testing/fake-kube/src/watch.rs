//! Serves watches in the API server's format: one JSON event per line.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{Stream, stream};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

use crate::store::{Selection, Store};

/// Interval between bookmarks on an idle watch, as in kube-apiserver.
const BOOKMARK_INTERVAL: Duration = Duration::from_mins(1);
/// Timeout of a watch that does not set `timeoutSeconds`.
const DEFAULT_TIMEOUT: Duration = Duration::from_mins(30);

/// State of one watch request.
pub(crate) struct Watch {
    store: Arc<Mutex<Store>>,
    selection: Selection,
    changed: watch::Receiver<()>,
    /// Resource version up to which events have been sent. If the watch started without a version,
    /// this is `None` until the initial events are sent.
    sent_version: Option<u64>,
    bookmarks: bool,
    deadline: Instant,
    closed: bool,
}

// === impl Watch ===

impl Watch {
    pub(crate) fn new(
        store: Arc<Mutex<Store>>,
        changed: watch::Receiver<()>,
        selection: Selection,
        query: &BTreeMap<String, String>,
    ) -> Self {
        let number = |name: &str| query.get(name)?.parse().ok();
        let timeout = number("timeoutSeconds").map_or(DEFAULT_TIMEOUT, Duration::from_secs);
        Self {
            changed,
            store,
            selection,
            sent_version: number("resourceVersion").filter(|version| *version > 0),
            bookmarks: query
                .get("allowWatchBookmarks")
                .is_some_and(|value| value == "true"),
            deadline: Instant::now() + timeout,
            closed: false,
        }
    }

    /// Returns the stream of event lines, which ends when the watch times out.
    pub(crate) fn lines(self) -> impl Stream<Item = Bytes> + Send {
        stream::unfold(self, async |mut watch| Some((watch.next().await?, watch)))
    }

    async fn next(&mut self) -> Option<Bytes> {
        loop {
            if self.closed {
                return None;
            }
            let events = self.events();
            if !events.is_empty() {
                return Some(lines(&events));
            }
            let bookmark = Instant::now() + BOOKMARK_INTERVAL;
            tokio::select! {
                changed = self.changed.changed() => self.closed = changed.is_err(),
                () = sleep_until(bookmark.min(self.deadline)) => {
                    self.closed = self.deadline <= Instant::now();
                    if self.bookmarks {
                        return Some(lines(&[self.bookmark()]));
                    }
                }
            }
        }
    }

    fn events(&mut self) -> Vec<Value> {
        let store = self.store.lock();
        let sent_version = self.sent_version.replace(store.version());
        let Some(sent_version) = sent_version else {
            let all = store.select(&self.selection, 0);
            return all
                .map(|object| json!({"type": "ADDED", "object": object}))
                .collect();
        };
        store
            .since(sent_version, &self.selection)
            .unwrap_or_else(|error| {
                self.closed = true;
                vec![json!({"type": "ERROR", "object": error.status()})]
            })
    }

    fn bookmark(&self) -> Value {
        let version = self.sent_version.unwrap_or_default().to_string();
        json!({"type": "BOOKMARK", "object": {
            "apiVersion": self.selection.resource.api_version, "kind": "Bookmark",
            "metadata": {"resourceVersion": version, "creationTimestamp": null},
        }})
    }
}

fn lines(events: &[Value]) -> Bytes {
    let lines = events
        .iter()
        .flat_map(|event| [event.to_string(), "\n".to_owned()]);
    lines.collect::<String>().into()
}
