//! Takes back the data of a request that a server has returned without using it.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::ReplayBody;

/// Maximum data that is kept, in bytes. Flow control lets a sender get less far ahead of a server
/// that does not read.
const MAX_BYTES: usize = 1 << 20;
/// Data that each recording may keep regardless of the others, in bytes.
const OWN_BYTES: usize = 32 << 10;
/// The further data that all recordings of the process may keep, in bytes. A recording lasts until the
/// response, so many slow calls would otherwise exhaust a relay's memory.
static SHARED_BYTES: Semaphore = Semaphore::const_new(16 << 20);

/// The data that one attempt has sent. Dropping this value frees the data, and lets the attempt
/// continue.
pub(crate) struct Recording(Option<(ReplayBody, Arc<Mutex<Tape>>)>);

enum Tape {
    Recording {
        frames: Vec<Bytes>,
        bytes: usize,
        shared: Vec<SemaphorePermit<'static>>,
    },
    /// The attempt continues, and cannot be taken back.
    Stopped,
    /// Another attempt has the body.
    Rewound,
}

/// The body of one attempt.
struct Attempt {
    body: ReplayBody,
    tape: Arc<Mutex<Tape>>,
}

impl ReplayBody {
    /// Returns the body for one attempt, and the means to take back what that attempt reads.
    pub(crate) fn recorded(self) -> (Self, Recording) {
        if matches!(self, Self::Own(_)) {
            return (self, Recording(None));
        }
        let tape = Arc::new(Mutex::new(Tape::Recording {
            frames: Vec::new(),
            bytes: 0,
            shared: Vec::new(),
        }));
        let recording = Recording(Some((self.clone(), tape.clone())));
        (Self::new(Attempt { body: self, tape }), recording)
    }
}

impl Recording {
    /// Ends the attempt, and makes the original body whole again. Returns false if the attempt has read
    /// too much.
    pub(crate) fn rewind(mut self) -> bool {
        let Some((ReplayBody::Received(received), tape)) = self.0.take() else {
            return true;
        };
        let Tape::Recording { frames, .. } = std::mem::replace(&mut *tape.lock(), Tape::Rewound)
        else {
            return false;
        };
        let buffer = &mut received.lock().buffer;
        for data in frames.into_iter().rev() {
            buffer.push_front(data);
        }
        true
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        if let Some((_, tape)) = &self.0 {
            *tape.lock() = Tape::Stopped;
        }
    }
}

impl Tape {
    fn record(&mut self, frame: &Result<Frame<Bytes>, axum::Error>) {
        let data = frame.as_ref().ok().and_then(Frame::data_ref);
        if data.and_then(|data| self.keep(data)).is_none() {
            *self = Self::Stopped;
        }
    }

    /// Returns `None` if the data does not fit.
    fn keep(&mut self, data: &Bytes) -> Option<()> {
        let Self::Recording {
            frames,
            bytes,
            shared,
        } = self
        else {
            return None;
        };
        *bytes = Some(*bytes + data.len()).filter(|bytes| *bytes <= MAX_BYTES)?;
        if *bytes > OWN_BYTES {
            let size = u32::try_from(data.len()).ok()?;
            shared.push(SHARED_BYTES.try_acquire_many(size).ok()?);
        }
        frames.push(data.clone());
        Some(())
    }
}

impl HttpBody for Attempt {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Self { body, tape } = self.get_mut();
        let mut tape = tape.lock();
        if matches!(*tape, Tape::Rewound) {
            let error = io::Error::other("the request was sent to another server");
            return Poll::Ready(Some(Err(axum::Error::new(error))));
        }
        let frame = ready!(Pin::new(body).poll_frame(context));
        Poll::Ready(frame.inspect(|frame| tape.record(frame)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
