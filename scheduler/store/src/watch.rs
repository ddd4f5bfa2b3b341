//! Watches: each reads the history from where it is, so a slow one costs no memory.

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

/// Returns the confirmation of a watch, followed by its changes until it falls behind the history.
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

/// What is new up to `now`; `watch` then begins after that. It is over if some is gone already.
fn changes(watch: &mut WatchCreateRequest, history: &History, now: i64) -> WatchResponse {
    let mut answer = WatchResponse {
        header: Some(header(now)),
        ..WatchResponse::default()
    };
    match history.between(watch.start_revision, now, watch.prev_kv) {
        Ok(changes) => {
            let bounds = bounds(&watch.key, &watch.range_end);
            let key = |event: &Event| event.kv.as_ref().map(|kv| kv.key.clone());
            let is_watched = |event: &&Event| key(event).is_some_and(|key| contain(bounds, &key));
            answer.events = changes.filter(is_watched).cloned().collect();
            if !watch.prev_kv {
                answer.events.iter_mut().for_each(|it| it.prev_kv = None);
            }
            watch.start_revision = watch.start_revision.max(now + 1);
        }
        Err(oldest) => {
            answer.canceled = true;
            answer.compact_revision = oldest;
        }
    }
    answer
}
