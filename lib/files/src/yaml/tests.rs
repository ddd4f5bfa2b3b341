use std::fmt::Write;

use rstest::rstest;
use serde_json::json;

use super::*;

fn values(text: &str) -> Vec<Value> {
    let found = manifests(text).into_iter();
    found.map(|manifest| manifest.unwrap().value).collect()
}

fn errors(text: &str) -> Vec<String> {
    let found = manifests(text).into_iter().filter_map(Result::err);
    found.map(|error| error.to_string()).collect()
}

/// The expected values are the output of `kubectl label --local -o json`, version 1.34.
#[rstest]
#[case::booleans("a: [yes, N, On, 'yes', true]", json!([true, false, true, "yes", true]))]
#[case::integers("a: [0644, 0o17, 0x1F, 1_000, +1, 089]", json!([420, 15, 31, 1000, 1, 89]))]
#[case::floats("a: [1e3, 1.0, 1.10, .5]", json!([1000, 1, 1.1, 0.5]))]
#[case::text("a: [2020-01-01, 1:30, inf, nan]", json!(["2020-01-01", "1:30", "inf", "nan"]))]
#[case::empty("a:\n  b:\n  c: ~\n  d: ''", json!({"b": null, "c": null, "d": ""}))]
#[case::number_as_key("a: {1: b}", json!({"1": "b"}))]
#[case::repeated_key("a: 1\na: 2", json!(2))]
#[case::merge("b: &b {c: 1, d: 1}\na:\n  <<: *b\n  c: 2", json!({"c": 2, "d": 1}))]
#[case::merge_below_key("a:\n  b: 1\n  <<: {b: 2}", json!({"b": 2}))]
#[case::merge_of_list("a:\n  <<: [{b: 1}, {b: 2, c: 2}]", json!({"b": 1, "c": 2}))]
#[case::two_merges("a:\n  <<: {b: 1, c: 1}\n  <<: {b: 2}", json!({"b": 2, "c": 1}))]
#[case::unindented_list("a: [\n1\n]", json!([1]))]
#[case::unindented_text("a: \"b\nc\"", json!("b c"))]
#[case::comment_after_quote("a: \"b\"#c", json!("b"))]
#[case::tags("a: [!!str yes, !!str 1, !b c]", json!(["yes", "1", "c"]))]
#[case::word_in_block("a: |-\n  yes", json!("yes"))]
#[case::anchors_in_text("a: |-\n  &b &b *b &c", json!("&b &b *b &c"))]
#[case::tabs("a:\tb\t\n", json!("b"))]
#[case::marker_in_text("a: |\n  ---\n", json!("---\n"))]
#[case::surrogates(r#"{"a": "\ud83d\ude00"}"#, json!("😀"))]
#[case::json_with_comment("{\"a\": 1} # b", json!(1))]
#[case::invalid_bytes("# \u{fffd}\na: \u{fffd}", json!("\u{fffd}"))]
fn manifest_has_the_value_that_kubectl_sends(#[case] text: &str, #[case] expected: Value) {
    assert_eq!(values(text)[0]["a"], expected);
}

#[rstest]
#[case::empty_documents("# a\n---\n# b\n\na: 1\n--- \n---\n~\n---#c\na: 2\n", [5, 10])]
#[case::end_marker("%YAML 1.1\n---\na: 1\n...\n---\t\na: 2\n...\n", [3, 6])]
#[case::content_after_marker("--- {a: 1}\n--- {a: 2}", [1, 2])]
#[case::crlf("a: 1\r\n---\r\na: 2\r\n", [1, 3])]
#[case::cr("a: 1\r---\ra: 2\r", [1, 3])]
#[case::concatenated_files("a: 1\n---\n\u{feff}a: 2\n", [1, 3])]
#[case::json("\n{\n\"a\": 1\n}\n\n{\"a\": 2}\n", [2, 6])]
#[case::json_between_markers("{\"a\": 1}\n---\n{\"a\": 2}", [1, 3])]
fn finds_each_document_and_its_line(#[case] text: &str, #[case] lines: [usize; 2]) {
    assert_eq!(values(text), [json!({"a": 1}), json!({"a": 2})]);
    let found = manifests(text).into_iter().map(|one| one.unwrap().line);
    assert_eq!(found.collect::<Vec<_>>(), lines);
}

#[rstest]
#[case::yaml("a: 1\n---\nb: 1\nc: d: e\n---\na: 2", "line 4: ")]
#[case::open_quote(
    "a: 1\n---\na: 2\n---\nb: 'c\nd",
    "line 6: found unexpected end of stream, while scanning a quoted scalar at line 5 column 4"
)]
#[case::json(
    "{\"a\": 1}\n{\"a\": 2}\n{\"a\" 3}",
    "line 3: invalid JSON: expected `:`"
)]
#[case::reused_anchor(
    "a: 1\n---\na: 2\n---\n- &a 1\n- &a 2\n- *a\n- &b 3",
    "line 6: the name of this anchor"
)]
#[case::merge("a: 1\n---\na: 2\n---\nb:\n  <<: 1", "line 6: <<: expected a mapping")]
fn invalid_document_is_reported_and_the_others_are_read(#[case] text: &str, #[case] start: &str) {
    let errors = errors(text);
    assert!(
        errors.len() == 1 && errors[0].starts_with(start),
        "{errors:?}"
    );
    assert_eq!(manifests(text).len(), 3);
}

#[test]
fn settings_keep_text_as_written_and_apply_merge_keys() {
    let text = "---\n---\na: 1.10\nb: no\nc:\n<<: {a: x, d: 010}\n";
    let found: Vec<_> = settings(text).map(|node| node.unwrap().to_json()).collect();
    assert_eq!(
        json!(found),
        json!([{"a": "1.10", "b": "no", "c": null, "d": "010"}])
    );
}

#[rstest]
#[case::repeated_key("---\na: 1\na: 2", "line 3: a: the key is already set on line 2")]
#[case::wrong_type("a: 1\nb: [1]", "line 2: b: expected a single value")]
#[case::invalid_bytes(
    "# \u{fffd}\na: 1\nb: \u{fffd}",
    "line 3: b: the value is not valid UTF-8"
)]
#[case::utf16_without_bom("a\0:\0 \0b\0\n\0", "line 1: ")]
#[case::utf16_comment_without_bom("#\0 \0a\0", "line 1: ")]
#[case::nul("a: 1\n\0b: 2", "line 2: ")]
fn ambiguous_settings_are_an_error(#[case] text: &str, #[case] start: &str) {
    let read = |node: Node| node.get("b")?.map(Node::text).transpose().map(drop);
    let error = settings(text).next().unwrap().and_then(read).unwrap_err();
    assert!(error.to_string().starts_with(start), "{error}");
}

fn nested_aliases(levels: usize) -> String {
    let mut text = "a0: &a0 [x, x]\n".to_owned();
    for level in 1..levels {
        let aliases = format!("*a{}, ", level - 1).repeat(9);
        writeln!(text, "a{level}: &a{level} [{aliases}]").unwrap();
    }
    text
}

#[rstest]
#[case::nested_aliases(nested_aliases(12))]
#[case::aliases_of_long_text(format!("a: &a {}\nb: [{}]", "x".repeat(50_000), "*a,".repeat(9000)))]
#[case::many_documents((nested_aliases(5) + "---\n").repeat(100))]
#[case::deep_lists("[".repeat(1_000_000))]
#[case::deep_blocks("- ".repeat(10_000))]
fn refuses_text_that_expands_too_much(#[case] text: String) {
    assert_ne!(errors(&text), [""; 0]);
    assert!(settings(&text).any(|document| document.is_err()));
}

#[test]
fn reads_a_long_list_that_uses_one_anchor() {
    let text = format!("a: &a {{b: 1}}\nitems:\n{}", "- <<: *a\n".repeat(60_000));
    assert_eq!(values(&text)[0]["items"][59_999], json!({"b": 1}));
}
