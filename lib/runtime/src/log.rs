//! Logging in Dapr's format. Any tool that parses Dapr's logs can also parse Trilby's logs.
//!
//! A text line is `time="…" level=info msg="…" instance=… scope=dapr.sentry type=log ver=…`,
//! followed by the event's own fields and then by the fields of its spans. A JSON line is an object
//! with the same fields. The scope is derived from the module path of the event.

mod error;
mod file;
mod outputs;
mod timestamp;

use std::{
    error::Error,
    fmt::{self, Display},
    io,
    iter::successors,
    sync::Arc,
};

use jiff::Timestamp;
use parking_lot::Mutex;
use serde_json::{Map, Value};
use tracing::{
    Event, Level, Metadata, Span, Subscriber,
    field::{Field, Visit},
    span::{Attributes, Id, Record},
};
use tracing_subscriber::{
    Layer,
    filter::{LevelFilter, Targets, filter_fn},
    layer::{Context, SubscriberExt},
    registry::LookupSpan,
    util::SubscriberInitExt,
};

pub(crate) use self::error::LogError;
use crate::Flags;

/// Name of the log field that marks an error event as fatal. The field is needed because `tracing`
/// has no fatal level.
const FATAL: &str = "fatal";

/// Prefix of the log targets of all crates in this workspace.
pub(crate) const OWN_TARGETS: &str = "trilby";

/// Spans of this level are enabled at every log level, because warnings and errors rely on their
/// fields.
const SPAN_LEVEL: LevelFilter = LevelFilter::INFO;

/// Maximum length of a log field, in bytes. The limit prevents untrusted clients from filling the
/// disk with long values.
const MAX_FIELD_BYTES: usize = 8 * 1024;

/// Installs the global logger with the level, format and destinations in `flags`.
pub(crate) fn init(flags: &Flags) -> Result<(), LogError> {
    let filter = filter(&flags.log_level)?;
    let output = Arc::new(Mutex::new(outputs::open(flags)?));
    // If a test calls this twice in one process, the first subscriber stays in place.
    let _ = subscriber(flags, filter, output).try_init();
    Ok(())
}

/// Returns a logger that writes to `output` in the format that `flags` selects.
pub(crate) fn subscriber<W: io::Write + Send + 'static>(
    flags: &Flags,
    filter: Targets,
    output: Arc<Mutex<W>>,
) -> impl Subscriber + Send + Sync + use<W> {
    let format = DaprFormat {
        json: flags.log_as_json,
        instance: crate::hostname(),
        time: timestamp::format(&flags.log_timestamp_format),
    };
    // With the hint, a disabled `debug!` costs one atomic load. `filter_fn` also caches its result
    // for each callsite.
    let levels = filter.iter().map(|(_, level)| level);
    let max_level = levels
        .chain(filter.default_level())
        .fold(SPAN_LEVEL, Ord::max);
    let filter = filter_fn(move |metadata| is_enabled(&filter, metadata));
    tracing_subscriber::registry()
        .with(filter.with_max_level_hint(max_level))
        .with(Logger { format, output })
}

/// Returns the span for one reconciliation of `object`. `controller` names the control loop.
pub fn reconcile_span(controller: &'static str, object: impl Display) -> Span {
    tracing::info_span!("reconcile", controller, %object)
}

/// Returns true if an event is logged, or if a span's fields are added to log lines.
///
/// The spans of libraries are disabled, because their fields can contain whole messages.
fn is_enabled(filter: &Targets, metadata: &Metadata<'_>) -> bool {
    let is_selected = filter.would_enable(metadata.target(), metadata.level());
    if !metadata.is_span() {
        return is_selected;
    }
    metadata.target().starts_with(OWN_TARGETS) && (is_selected || *metadata.level() <= SPAN_LEVEL)
}

/// Returns the log filter for a `--log-level` value.
///
/// Trilby's crates log at the requested level. At the debug level, libraries log info messages,
/// warnings and errors. At all other levels, libraries log at most warnings and errors, and two
/// noisy libraries log only errors:
///
/// - openraft warns about every message to an unreachable peer, several times per second. The
///   placement service already logs an unreachable peer once.
/// - kube's watcher dumps every rejected watch. Trilby already logs these rejections in readable
///   form.
///
/// tonic's server logs at the requested level, because it reports a failed connection only in a
/// debug line.
fn filter(level: &str) -> Result<Targets, LogError> {
    let (trilby, libraries) = match level.to_ascii_lowercase().as_str() {
        "debug" => (LevelFilter::DEBUG, LevelFilter::INFO),
        "info" => (LevelFilter::INFO, LevelFilter::WARN),
        "warn" | "warning" => (LevelFilter::WARN, LevelFilter::WARN),
        "error" | "fatal" => (LevelFilter::ERROR, LevelFilter::ERROR),
        _ => return Err(LogError::Level(level.to_owned())),
    };
    let noisy = if trilby == LevelFilter::DEBUG {
        libraries
    } else {
        LevelFilter::ERROR
    };
    Ok(Targets::new()
        .with_default(libraries)
        .with_target("openraft", noisy)
        .with_target("kube_runtime::watcher", noisy)
        .with_target("tonic::transport::server", trilby)
        .with_target(OWN_TARGETS, trilby))
}

struct DaprFormat {
    json: bool,
    instance: String,
    /// The timestamp format, in `strftime` syntax.
    time: String,
}

/// Writes one line for each event. Keeps the [`Fields`] of each span in the span's extensions.
struct Logger<W> {
    format: DaprFormat,
    output: Arc<Mutex<W>>,
}

impl<S, W> Layer<S> for Logger<W>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    W: io::Write + 'static,
{
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let Some(span) = context.span(id) else { return };
        let mut fields = Fields::default();
        attributes.record(&mut fields);
        span.extensions_mut().insert(fields);
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, S>) {
        let Some(span) = context.span(id) else { return };
        if let Some(fields) = span.extensions_mut().get_mut::<Fields>() {
            values.record(fields);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let mut fields = Fields::default();
        event.record(&mut fields);
        let mut line = self.format.line(event.metadata(), fields, Timestamp::now());
        for span in context.event_scope(event).into_iter().flatten() {
            if let Some(fields) = span.extensions().get::<Fields>() {
                add_missing(&mut line, &fields.others);
            }
        }
        let text = if self.format.json {
            to_json(line)
        } else {
            to_text(&line)
        };
        // A logger has nowhere to report its own failure.
        let _ = self.output.lock().write_all(text.as_bytes());
    }
}

/// Appends each of `fields` unless `line` already has a field with that name.
fn add_missing(line: &mut Line, fields: &Line) {
    for field in fields {
        if line.iter().all(|(name, _)| *name != field.0) {
            line.push(field.clone());
        }
    }
}

impl DaprFormat {
    fn line(&self, metadata: &Metadata<'_>, fields: Fields, now: Timestamp) -> Line {
        let fixed = [
            ("time", now.strftime(&self.time).to_string()),
            ("level", level(*metadata.level(), fields.fatal).to_owned()),
            ("msg", fields.message),
            ("instance", self.instance.clone()),
            ("scope", scope(metadata.target())),
            ("type", "log".to_owned()),
            ("ver", env!("CARGO_PKG_VERSION").to_owned()),
        ];
        let fixed = fixed.map(|(name, text)| (name, Value::String(text)));
        fixed.into_iter().chain(fields.others).collect()
    }
}

type Line = Vec<(&'static str, Value)>;

/// Returns the `scope` field for a module path. The scope of a service starts with `dapr.SERVICE`,
/// as in Dapr's logs.
fn scope(target: &str) -> String {
    let path = target.strip_prefix("trilby_").unwrap_or(target);
    format!("dapr.{}", path.replace("::", "."))
}

fn level(level: Level, fatal: bool) -> &'static str {
    match level {
        _ if fatal => "fatal",
        Level::ERROR => "error",
        Level::WARN => "warning",
        Level::INFO => "info",
        _ => "debug",
    }
}

fn to_json(line: Line) -> String {
    let object: Map<String, Value> = line
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect();
    format!("{}\n", Value::Object(object))
}

fn to_text(line: &Line) -> String {
    let pairs = line.iter().map(|(name, value)| match value {
        Value::String(text) if is_plain(text) => format!("{name}={text}"),
        other => format!("{name}={other}"),
    });
    pairs.collect::<Vec<_>>().join(" ") + "\n"
}

/// Returns true if `text` can be logged without quotes, by the same rule as Dapr's logger.
fn is_plain(text: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-._/@^+".contains(c);
    !text.is_empty() && text.chars().all(plain)
}

#[derive(Default)]
struct Fields {
    message: String,
    fatal: bool,
    others: Line,
}

impl Visit for Fields {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.put(field, Value::String(value.to_owned()));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.put(field, Value::Bool(value));
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.put(field, value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.put(field, value.into());
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.put(field, value.into());
    }

    /// Records an error together with its whole chain of causes.
    fn record_error(&mut self, field: &Field, value: &(dyn std::error::Error + 'static)) {
        self.put(field, Value::String(chain(value)));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.put(field, Value::String(format!("{value:?}")));
    }
}

impl Fields {
    fn put(&mut self, field: &Field, mut value: Value) {
        if let Value::String(text) = &mut value {
            text.truncate(text.floor_char_boundary(MAX_FIELD_BYTES));
        }
        match (field.name(), value) {
            ("message", Value::String(text)) => self.message = text,
            (FATAL, value) => self.fatal = value == Value::Bool(true),
            (name, value) => self.others.push((name, value)),
        }
    }
}

/// Formats an error and its causes, outermost first, separated by colons. Some error messages, such
/// as kube's, already include their cause. Such a cause appears only once.
pub fn chain(error: &(dyn Error + 'static)) -> String {
    let texts: Vec<_> = successors(Some(error), |&error| error.source())
        .map(ToString::to_string)
        .collect();
    let causes = texts.iter().skip(1).map(String::as_str).chain([""]);
    let own = texts
        .iter()
        .zip(causes)
        .map(|(text, cause)| without(text, cause));
    own.filter(|text| !text.is_empty())
        .collect::<Vec<_>>()
        .join(": ")
}

fn without<'t>(text: &'t str, cause: &str) -> &'t str {
    let repeated = text.find(cause).map(|at| &text[..at]);
    let before = repeated.filter(|before| before.is_empty() || before.ends_with(": "));
    match before {
        Some(before) if !cause.is_empty() => before.trim_end_matches(": "),
        _ => text,
    }
}

#[cfg(test)]
mod tests;
