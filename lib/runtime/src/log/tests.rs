use tracing::field::Empty;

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
    assert_eq!(
        to_text(&line()),
        "level=info msg=\"new namespace=a id=b\" scope=dapr.sentry port=80\n"
    );
}

#[test]
fn json_is_one_object_per_line() {
    let text = to_json(line());
    let value: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(value["msg"], "new namespace=a id=b");
    assert!(text.ends_with("}\n"));
}

/// Returns the log of `work` at the warn level.
fn logged(log_as_json: bool, work: impl FnOnce()) -> String {
    let flags = Flags {
        log_as_json,
        ..Flags::personal()
    };
    let output = Arc::new(Mutex::new(Vec::new()));
    let subscriber = subscriber(&flags, filter("warn").unwrap(), Arc::clone(&output));
    tracing::subscriber::with_default(subscriber, work);
    String::from_utf8(output.lock().clone()).unwrap()
}

#[test]
fn text_line_ends_with_the_fields_of_its_spans() {
    let text = logged(false, || {
        let _outer = reconcile_span("service", "shop/cart").entered();
        let inner = tracing::info_span!("apply", step = Empty).entered();
        inner.record("step", 2);
        let _debug = tracing::debug_span!("detail", detail = 1).entered();
        let _library = tracing::error_span!(target: "h2", "frame", frame = 1).entered();
        tracing::warn!(port = 80, "failed");
    });
    let expected = " port=80 step=2 controller=service object=shop/cart\n";
    assert!(text.ends_with(expected), "{text}");
}

#[test]
fn span_fields_replace_no_field_of_a_json_line() {
    let text = logged(true, || {
        let _span = tracing::info_span!("rpc", scope = "span", port = 1, peer = "a").entered();
        tracing::warn!(port = 80, "failed");
    });
    let line: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(line["scope"], "dapr.runtime.log.tests");
    assert_eq!(line["port"], 80);
    assert_eq!(line["peer"], "a");
}

#[test]
fn level_hint_excludes_debug_unless_requested() {
    let hint = |level| {
        let output = Arc::new(Mutex::new(io::sink()));
        subscriber(&Flags::personal(), filter(level).unwrap(), output).max_level_hint()
    };
    assert_eq!(hint("error"), Some(LevelFilter::INFO));
    assert_eq!(hint("info"), Some(LevelFilter::INFO));
    assert_eq!(hint("debug"), Some(LevelFilter::DEBUG));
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
