//! Logging in Dapr's format. Any tool that parses Dapr's logs can also parse Trilby's logs.
//!
//! A text line is `time="…" level=info msg="…" instance=… scope=dapr.sentry type=log ver=…`,
//! followed by the event's own fields. A JSON line is an object with the same fields. The scope is
//! derived from the module path of the event.

mod file;
mod outputs;
mod timestamp;

use std::{error::Error, fmt, io, iter::successors, sync::Mutex};

use jiff::Timestamp;
use serde_json::{Map, Value};
use tracing::{
    Event, Level, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{
    filter::{LevelFilter, Targets},
    fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter, format::Writer},
    layer::SubscriberExt,
    registry::LookupSpan,
    util::SubscriberInitExt,
};

use crate::Flags;

/// Name of the log field that marks an error event as fatal. The field is needed because `tracing`
/// has no fatal level.
const FATAL: &str = "fatal";

/// Prefix of the log targets of all crates in this workspace.
const OWN_TARGETS: &str = "trilby";

/// Maximum length of a log field, in bytes. The limit prevents untrusted clients from filling the
/// disk with long values.
const MAX_FIELD_BYTES: usize = 8 * 1024;

/// An error from setting up logging.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogError {
    #[error("--log-level \"{0}\" is not one of debug, info, warn, error, fatal")]
    Level(String),
    #[error("failed to open log file \"{path}\"")]
    File {
        path: String,
        #[source]
        source: io::Error,
    },
    #[error("{flag} \"{value}\" is not a non-negative integer")]
    Number { flag: &'static str, value: String },
    #[error("--log-file-compression \"{0}\" is neither none nor gzip")]
    Compression(String),
}

/// Installs the global logger with the level, format and destinations in `flags`.
pub(crate) fn init(flags: &Flags) -> Result<(), LogError> {
    let filter = filter(&flags.log_level)?;
    let format = DaprFormat {
        json: flags.log_as_json,
        instance: crate::hostname(),
        time: timestamp::format(&flags.log_timestamp_format),
    };
    install(filter, format, Mutex::new(outputs::open(flags)?));
    Ok(())
}

fn install<W>(filter: Targets, format: DaprFormat, writer: W)
where
    W: for<'w> MakeWriter<'w> + Send + Sync + 'static,
{
    let layer = tracing_subscriber::fmt::layer()
        .with_ansi(false)
        .with_writer(writer)
        .event_format(format);
    // If a test calls this twice in one process, the first subscriber stays in place.
    let _ = tracing_subscriber::registry()
        .with(filter)
        .with(layer)
        .try_init();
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
        .with_target(OWN_TARGETS, trilby))
}

struct DaprFormat {
    json: bool,
    instance: String,
    /// The timestamp format, in `strftime` syntax.
    time: String,
}

impl<S, N> FormatEvent<S, N> for DaprFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _context: &FmtContext<'_, S, N>,
        writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut fields = Fields::default();
        event.record(&mut fields);
        let line = self.line(event.metadata(), fields, Timestamp::now());
        if self.json {
            write_json(line, writer)
        } else {
            write_text(&line, writer)
        }
    }
}

impl DaprFormat {
    fn line(&self, metadata: &tracing::Metadata<'_>, fields: Fields, now: Timestamp) -> Line {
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

fn write_json(line: Line, mut writer: Writer<'_>) -> fmt::Result {
    let object: Map<String, Value> = line
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect();
    writeln!(writer, "{}", Value::Object(object))
}

fn write_text(line: &[(&str, Value)], mut writer: Writer<'_>) -> fmt::Result {
    for (index, (name, value)) in line.iter().enumerate() {
        let separator = if index == 0 { "" } else { " " };
        write!(writer, "{separator}{name}=")?;
        match value {
            Value::String(text) if is_plain(text) => writer.write_str(text)?,
            other => write!(writer, "{other}")?,
        }
    }
    writer.write_char('\n')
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
mod tests {
    use super::*;

    fn line() -> Line {
        [
            ("level", "info"),
            ("msg", "new namespace=a id=b"),
            ("scope", "dapr.sentry"),
        ]
        .map(|(name, text)| (name, Value::String(text.into())))
        .into_iter()
        .chain([("port", Value::from(80))])
        .collect()
    }

    #[test]
    fn scope_omits_the_package_prefix() {
        assert_eq!(scope(module_path!()), "dapr.runtime.log.tests");
    }

    #[test]
    fn text_format_quotes_only_when_needed() {
        let mut text = String::new();
        write_text(&line(), Writer::new(&mut text)).unwrap();
        assert_eq!(
            text,
            "level=info msg=\"new namespace=a id=b\" scope=dapr.sentry port=80\n"
        );
    }

    #[test]
    fn json_is_one_object_per_line() {
        let mut text = String::new();
        write_json(line(), Writer::new(&mut text)).unwrap();
        let value: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(value["msg"], "new namespace=a id=b");
        assert!(text.ends_with("}\n"));
    }

    #[test]
    fn rejects_unknown_level() {
        assert!(filter("INFO").is_ok());
        assert!(
            filter("chatty")
                .unwrap_err()
                .to_string()
                .contains("--log-level")
        );
    }

    #[test]
    fn chain_appends_causes() {
        let error = LogError::File {
            path: "x".into(),
            source: io::Error::other("denied"),
        };
        assert_eq!(chain(&error), "failed to open log file \"x\": denied");
    }
}
