//! The send queue of one stream.

use std::task::{Context, Poll};

use bytes::Bytes;
use futures::task::AtomicWaker;
use parking_lot::Mutex;
use tonic::Status;
use trilby_placement_core::{Order, Outbox};

/// The frames that wait to be written to a stream, and the status that ends it.
///
/// The namespace's task pushes and never waits; only the stream's own task polls.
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
    /// With `gzip`, the sidecar accepts compressed messages.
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

    /// Ends the stream at once, without the unsent frames.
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

    /// Ready after the first order.
    pub(crate) fn poll_registered(&self, context: &Context<'_>) -> Poll<()> {
        self.poll(context, |state| state.registered.then_some(()))
    }

    pub(crate) fn poll_end(&self, context: &Context<'_>) -> Poll<Status> {
        self.poll(context, |state| state.end.clone())
    }

    fn poll<T>(&self, context: &Context<'_>, get: impl Fn(&mut State) -> Option<T>) -> Poll<T> {
        // The waker comes first, so that no change in between is missed.
        self.waker.register(context.waker());
        get(&mut self.state.lock()).map_or(Poll::Pending, Poll::Ready)
    }
}
