//! Watches: each reads the history from where it is, so a slow one costs no memory.

use async_stream::stream;
use futures::{StreamExt, stream::BoxStream};
use proto::etcd::{
    Event, WatchCreateRequest, WatchRequest, WatchResponse, watch_request::RequestUnion,
    watch_server::Watch,
};
use tonic::{Request, Response, Status, Streaming};

use super::{Answer, Api};
use crate::{
    error::Error,
    header::header,
    history::History,
    keys::{bounds, contain},
};

#[tonic::async_trait]
impl Watch for Api {
    type WatchStream = BoxStream<'static, Result<WatchResponse, Status>>;

    async fn watch(&self, request: Request<Streaming<WatchRequest>>) -> Answer<Self::WatchStream> {
        let mut requests = request.into_inner();
        let first = requests.message().await?.and_then(|it| it.request_union);
        let Some(RequestUnion::CreateRequest(mut watch)) = first else {
            return Err(Error::Unknown("a stream that begins without a watch").into());
        };
        let (shared, stopping) = (self.requests.shared.clone(), self.stopping.clone());
        let mut revision = shared.revision.subscribe();
        if watch.start_revision <= 0 {
            watch.start_revision = *revision.borrow() + 1;
        }
        let answers = stream! {
            yield Ok(WatchResponse {
                header: Some(shared.header()),
                created: true,
                ..WatchResponse::default()
            });
            loop {
                let now = *revision.borrow_and_update();
                let changes = changes(&mut watch, &shared.history.lock(), now);
                let is_over = changes.canceled;
                if is_over || !changes.events.is_empty() {
                    yield Ok(changes);
                }
                if is_over {
                    break;
                }
                let more = tokio::select! {
                    more = requests.message() => more,
                    _ = revision.changed() => continue,
                    () = stopping.cancelled() => break,
                };
                if let Ok(Some(WatchRequest { request_union: Some(_) })) = more {
                    yield Err(Error::Unknown("a second watch on a stream").into());
                }
                break;
            }
        };
        Ok(Response::new(answers.boxed()))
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
