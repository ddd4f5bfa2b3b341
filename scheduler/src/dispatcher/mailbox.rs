//! The queue of due jobs between the dispatcher and one stream.

use std::collections::VecDeque;

use parking_lot::Mutex;
use tokio::sync::Notify;
use trilby_scheduler_core::{Trigger, streams::SubscriptionError};

/// A message for a stream: either a due job and its delivery ID, or the reason why the stream was
/// rejected. The sidecar uses the ID to acknowledge the job.
pub(super) type Delivered = Result<(u64, Trigger), SubscriptionError>;

/// A queue with one reader. Unlike a channel, it lets the writer remove unread messages.
#[derive(Debug, Default)]
pub(super) struct Mailbox {
    messages: Mutex<VecDeque<Delivered>>,
    pushed: Notify,
}

// === impl Mailbox ===

impl Mailbox {
    pub(super) fn push(&self, message: Delivered) {
        self.messages.lock().push_back(message);
        self.pushed.notify_one();
    }

    /// Waits for the next message. This method is cancel safe.
    pub(super) async fn pop(&self) -> Delivered {
        loop {
            if let Some(message) = self.messages.lock().pop_front() {
                return message;
            }
            self.pushed.notified().await;
        }
    }

    /// Removes the jobs that were overwritten or deleted, and returns their delivery IDs.
    pub(super) fn remove_obsolete(&self) -> Vec<u64> {
        let mut removed = Vec::new();
        let mut messages = self.messages.lock();
        messages.retain(|message| match message {
            Ok((id, trigger)) if trigger.is_obsolete() => {
                removed.push(*id);
                false
            }
            _ => true,
        });
        messages.shrink_to_fit();
        removed
    }
}
