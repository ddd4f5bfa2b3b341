//! The send queue of one stream.

use std::task::{Context, Poll};

use bytes::Bytes;
use futures::task::AtomicWaker;
use parking_lot::Mutex;
use tonic::Status;
use trilby_placement_core::{Order, Outbox};

/// The frames that are waiting to be written to a stream, and the status that closes the stream.
///
/// The namespace's task pushes frames without waiting. Only the stream's own task polls the queue.
#[derive(Debug, Default)]
pub(crate) struct SendQueue {
    gzip: bool,
    state: Mutex<State>,
    waker: AtomicWaker,
}

#[derive(Debug, Default)]
struct State {
    outbox: Outbox<Bytes>,
    registered: bool,
    end: Option<Status>,
}

// === impl SendQueue ===

impl SendQueue {
    /// Creates an empty queue. `gzip` is true if the sidecar accepts compressed messages.
    pub(crate) fn new(gzip: bool) -> Self {
        Self {
            gzip,
            ..Self::default()
        }
    }

    pub(crate) fn accepts_gzip(&self) -> bool {
        self.gzip
    }

    pub(crate) fn send(&self, order: Order, frame: Bytes) {
        let mut state = self.state.lock();
        state.registered = true;
        state.outbox.push(order, frame);
        drop(state);
        self.waker.wake();
    }

    /// Closes the stream immediately with `status`, and discards unsent frames.
    pub(crate) fn end(&self, status: Status) {
        let mut state = self.state.lock();
        state.outbox.clear();
        state.end.get_or_insert(status);
        drop(state);
        self.waker.wake();
    }

    pub(crate) fn poll_frame(&self, context: &Context<'_>) -> Poll<Bytes> {
        self.poll(context, |state| state.outbox.pop())
    }

    /// Returns `Ready` once the stream is registered. A stream counts as registered as soon as its
    /// first placement order is queued.
    pub(crate) fn poll_registered(&self, context: &Context<'_>) -> Poll<()> {
        self.poll(context, |state| state.registered.then_some(()))
    }

    pub(crate) fn poll_end(&self, context: &Context<'_>) -> Poll<Status> {
        self.poll(context, |state| state.end.clone())
    }

    fn poll<T>(&self, context: &Context<'_>, get: impl Fn(&mut State) -> Option<T>) -> Poll<T> {
        // Register the waker before reading the state, so that no update is missed.
        self.waker.register(context.waker());
        get(&mut self.state.lock()).map_or(Poll::Pending, Poll::Ready)
    }
}
