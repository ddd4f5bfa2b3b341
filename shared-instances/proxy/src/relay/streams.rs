//! Continues the app's streams and subscriptions when their replica drains or fails.
//!
//! A `session` serves one stream of the app through a series of upstreams. `http_subscriptions` keeps
//! the subscriptions to configuration stores that have no stream.
//! `waits` repeats the calls that wait for a workflow. The decisions are in [`trilby_proxy_core::resume`].

mod http_subscriptions;
mod session;
mod waits;

use std::sync::{Arc, Weak};

use http::{Response, request::Parts};
use parking_lot::Mutex;
use tokio::time::sleep;
use trilby_proxy_core::resume::{
    Kind,
    configuration::{canceled_id, is_cancellation},
    framing::Splitter,
    work::Completion,
};
use trilby_proxy_core::route;

use super::{CALL_TIMEOUT, replicas::Replicas};
use crate::{
    body::{Body, ReplayBody},
    response,
    upstream::Pool,
};
pub(super) use http_subscriptions::HttpSubscriptions;
use session::Session;

/// Maximum data that is read to find the ID in a request, in bytes.
const MAX_ID_BYTES: usize = 64 << 10;

/// The open gRPC streams of the app.
#[derive(Debug)]
pub(super) struct Streams {
    replicas: Arc<Replicas>,
    sessions: Mutex<Vec<Weak<Session>>>,
}

impl Streams {
    pub(super) fn new(replicas: Arc<Replicas>) -> Self {
        Self {
            replicas,
            sessions: Mutex::default(),
        }
    }

    /// Responds to a gRPC call that opens a stream or refers to one. Returns `None` for any other call,
    /// whose `body` is then still whole.
    pub(super) async fn respond(
        &self,
        pool: &Pool,
        parts: &Parts,
        body: &ReplayBody,
    ) -> Option<Response<Body>> {
        let path = parts.uri.path();
        if let Some(kind) = Kind::of(path, &parts.headers) {
            let (session, response) = Session::start(kind, parts, body, pool, &self.replicas);
            let mut sessions = self.sessions.lock();
            sessions.retain(|session| session.strong_count() > 0);
            sessions.push(session);
            return Some(response);
        }
        if let Some(completion) = Completion::of(path) {
            return self.complete(completion, parts, body).await;
        }
        if route::waits_for_worker(path) {
            return self.wait(pool, parts, body).await;
        }
        if is_cancellation(path) {
            let id = peek(body, |data| {
                let mut splitter = Splitter::default();
                splitter.push(data);
                canceled_id(&splitter.pop()?)
            });
            let id = id.await?;
            return self.find(|session| session.unsubscribe(&id));
        }
        None
    }

    /// Sends a worker's result to the replica that awaits it.
    async fn complete(
        &self,
        completion: Completion,
        parts: &Parts,
        body: &ReplayBody,
    ) -> Option<Response<Body>> {
        let key = peek(body, |data| completion.key(data)).await?;
        let (recipient, pool) = self.find(|session| session.finish(&key))?;
        let Some(replica) = recipient else {
            return Some(response::done(true));
        };
        let abandoned = async {
            replica.left().await;
            sleep(CALL_TIMEOUT).await;
        };
        Some(tokio::select! {
            sent = pool.send(replica.address, parts.clone(), body.clone()) => match sent {
                Ok(response) => response.map(Body::new),
                Err(error) => super::failure(&error, &self.replicas.service(), true),
            },
            // A frozen daprd must not block the worker's threads. Another daprd repeats the work.
            () = abandoned => response::done(true),
        })
    }

    fn find<T>(&self, visit: impl Fn(&Session) -> Option<T>) -> Option<T> {
        let sessions = self.sessions.lock();
        let mut open = sessions.iter().filter_map(Weak::upgrade);
        open.find_map(|session| visit(&session))
    }
}

/// Buffers the start of `body` until `read` succeeds.
async fn peek<T>(body: &ReplayBody, read: impl Fn(&[u8]) -> Option<T>) -> Option<T> {
    while body.buffer_next().await {
        let data = body.buffered();
        let found = read(&data);
        if found.is_some() || data.len() > MAX_ID_BYTES {
            return found;
        }
    }
    None
}
