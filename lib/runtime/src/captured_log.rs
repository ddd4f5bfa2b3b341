//! Captures the log, so that tests can check it.

use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Deserializer, Value};
use tracing::{
    Dispatch, Level,
    subscriber::{DefaultGuard, NoSubscriber, set_default},
};
use tracing_subscriber::filter::Targets;

use crate::{Flags, log};

/// The lines that the current thread logs while this value exists.
#[derive(Debug)]
pub struct CapturedLog {
    output: Arc<Mutex<Vec<u8>>>,
    _default: DefaultGuard,
    /// While only one subscriber exists, `tracing` lets any thread disable a callsite for all threads.
    _second: Dispatch,
}

// === impl CapturedLog ===

impl CapturedLog {
    /// Starts capturing at the debug level. Libraries are captured at the info level.
    pub fn start() -> Self {
        let flags = Flags {
            log_as_json: true,
            ..Flags::personal()
        };
        let filter = Targets::new()
            .with_default(Level::INFO)
            .with_target(log::OWN_TARGETS, Level::DEBUG);
        let output = Arc::default();
        Self {
            _second: Dispatch::new(NoSubscriber::new()),
            _default: set_default(log::subscriber(&flags, filter, Arc::clone(&output))),
            output,
        }
    }

    /// Returns the first line whose message contains `text`, as a JSON object.
    pub fn find(&self, text: &str) -> Option<Value> {
        self.find_all(text).into_iter().next()
    }

    /// Returns all lines whose message contains `text`, as JSON objects.
    pub fn find_all(&self, text: &str) -> Vec<Value> {
        let output = self.output.lock();
        let lines = Deserializer::from_slice(&output).into_iter::<Value>();
        let has_text = |line: &Value| line["msg"].as_str().is_some_and(|msg| msg.contains(text));
        lines.flatten().filter(has_text).collect()
    }

    /// Returns the whole log, with one JSON object per line.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.output.lock()).into_owned()
    }
}
