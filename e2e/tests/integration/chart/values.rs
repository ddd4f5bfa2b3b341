//! Generates `docs/reference/values.md` from the chart's `values.yaml`.

use std::fs;

use crate::chart::workspace;

const HEAD: &str = "\
<!-- Generated from charts/dapr/values.yaml. Do not edit. -->
<!-- markdownlint-disable line-length no-bare-urls no-inline-html no-emphasis-as-heading -->

# Helm values

This page lists the values of the `dapr` chart with their defaults. The
[chart's README](https://github.com/trilby-dev/trilby/blob/main/charts/dapr/README.md) lists the
differences from Dapr's chart.
";

/// Checks that `docs/reference/values.md` matches the chart's `values.yaml`. Set
/// `UPDATE_EXPECT=1` to regenerate the page.
#[test]
fn list_of_values_is_up_to_date() {
    let values = fs::read_to_string(workspace().join("charts/dapr/values.yaml")).unwrap();
    let file = workspace().join("docs/reference/values.md");
    expect_test::expect_file![file].assert_eq(&list(&values));
}

/// Renders one table per top-level key of `values.yaml`. Each row shows the path, the default and
/// the comment of one value.
fn list(values: &str) -> String {
    let mut text = HEAD.to_owned();
    let mut path = Vec::new();
    let mut comment_lines = Vec::new();
    let mut lines = values.lines().peekable();
    while let Some(line) = lines.next() {
        let trimmed = line.trim_start();
        if let Some(comment) = trimmed.strip_prefix("# ") {
            comment_lines.push(comment.to_owned());
            continue;
        }
        let Some((name, mut default)) = pair(trimmed) else {
            comment_lines.clear();
            continue;
        };
        path.truncate((line.len() - trimmed.len()) / 2);
        path.push(name.to_owned());
        if default == ">-" {
            default = lines.next().unwrap_or_default().trim();
        }
        let comment = comment_lines.join(" ");
        comment_lines.clear();
        if path.len() == 1 {
            text.extend(["\n## ", name, "\n\n", &intro(&comment)]);
            text.push_str("| Value | Default | Description |\n|---|---|---|\n");
        } else if !default.is_empty() || !comment.is_empty() {
            text += &row(&path.join("."), default, &comment);
        }
    }
    text
}

fn intro(comment: &str) -> String {
    if comment.is_empty() {
        String::new()
    } else {
        format!("{comment}\n\n")
    }
}

fn row(path: &str, default: &str, comment: &str) -> String {
    let default = match default {
        "" => String::new(),
        some => format!("`{}`", some.replace('|', "\\|")),
    };
    format!(
        "| `{path}` | {default} | {} |\n",
        comment.replace('|', "\\|")
    )
}

/// Splits a `key: value` line into its key and value.
fn pair(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.split_once(':')?;
    let is_name = !name.is_empty() && !name.contains([' ', '"', '{']);
    is_name.then(|| (name, value.trim()))
}
