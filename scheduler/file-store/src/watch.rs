//! Watches. Each watch reads the shared history from its own position, so a slow watch needs no
//! buffer.

use std::sync::Arc;

use async_stream::stream;
use futures::Stream;
use trilby_proto::etcd::{Event, WatchCreateRequest, WatchResponse};

use crate::{
    header::header,
    history::History,
    keys::{bounds, contain},
    shared::Shared,
};

/// Returns the responses of a watch: first a confirmation, then the changes. The stream ends if the
/// history no longer has the events that the watch needs.
pub(crate) fn responses(
    shared: Arc<Shared>,
    mut watch: WatchCreateRequest,
) -> impl Stream<Item = WatchResponse> {
    let mut revision = shared.revision.subscribe();
    if watch.start_revision <= 0 {
        watch.start_revision = *revision.borrow() + 1;
    }
    stream! {
        yield WatchResponse {
            header: Some(shared.header()),
            created: true,
            ..WatchResponse::default()
        };
        loop {
            let now = *revision.borrow_and_update();
            let changes = changes(&mut watch, &shared.history.lock(), now);
            let is_canceled = changes.canceled;
            if is_canceled || !changes.events.is_empty() {
                yield changes;
            }
            if is_canceled || revision.changed().await.is_err() {
                break;
            }
        }
    }
}

/// Returns the watched events up to revision `now`, and advances `watch` past them. Returns a
/// cancellation if the history no longer has all of those events.
fn changes(watch: &mut WatchCreateRequest, history: &History, now: i64) -> WatchResponse {
    let mut response = WatchResponse {
        header: Some(header(now)),
        ..WatchResponse::default()
    };
    match history.between(watch.start_revision, now, watch.prev_kv) {
        Ok(changes) => {
            let bounds = bounds(&watch.key, &watch.range_end);
            let key = |event: &Event| event.kv.as_ref().map(|kv| kv.key.clone());
            let is_watched = |event: &&Event| key(event).is_some_and(|key| contain(bounds, &key));
            response.events = changes.filter(is_watched).cloned().collect();
            if !watch.prev_kv {
                response
                    .events
                    .iter_mut()
                    .for_each(|event| event.prev_kv = None);
            }
            watch.start_revision = watch.start_revision.max(now + 1);
        }
        Err(oldest) => {
            response.canceled = true;
            response.compact_revision = oldest;
        }
    }
    response
}
