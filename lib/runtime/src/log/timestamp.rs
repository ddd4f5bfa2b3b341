//! Converts Go time layouts to `strftime` formats. A Go layout describes a format by example, using
//! the fixed reference time `Mon Jan 2 15:04:05 -0700 2006`.

/// Go time layout elements and their `strftime` equivalents. If one element is a prefix of another,
/// the longer element comes first. Log times are in UTC, so time zone elements map to fixed text
/// such as `Z`.
const PARTS: [(&str, &str); 26] = [
    ("2006", "%Y"),
    ("January", "%B"),
    ("Jan", "%b"),
    ("Monday", "%A"),
    ("Mon", "%a"),
    ("MST", "UTC"),
    ("Z07:00", "Z"),
    ("Z0700", "Z"),
    ("-07:00", "+00:00"),
    ("-0700", "+0000"),
    ("-07", "+00"),
    (".000000000", ".%9f"),
    (".000000", ".%6f"),
    (".000", ".%3f"),
    (".999999999", "%.f"),
    (".999999", "%.6f"),
    (".999", "%.3f"),
    ("PM", "%p"),
    ("pm", "%P"),
    ("01", "%m"),
    ("02", "%d"),
    ("03", "%I"),
    ("04", "%M"),
    ("05", "%S"),
    ("06", "%y"),
    ("15", "%H"),
];

const RFC_3339: &str = "2006-01-02T15:04:05.000000000Z07:00";

/// Converts a Go time layout to a `strftime` format. An empty layout means RFC 3339 with
/// nanoseconds.
pub(super) fn format(layout: &str) -> String {
    let mut rest = if layout.is_empty() { RFC_3339 } else { layout };
    let mut format = String::new();
    while let Some(next) = rest.chars().next() {
        let part = PARTS.iter().find(|(go, _)| rest.starts_with(go));
        let length = part.map_or(next.len_utf8(), |(go, _)| go.len());
        match part {
            Some((_, specifier)) => format.push_str(specifier),
            None if next == '%' => format.push_str("%%"),
            None => format.push(next),
        }
        rest = &rest[length..];
    }
    format
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use rstest::rstest;

    #[rstest]
    #[case::default("", "2026-12-17T08:05:09.120000000Z")]
    #[case::milliseconds("2006-01-02 15:04:05.000", "2026-12-17 08:05:09.120")]
    #[case::http("Mon, 02 Jan 2006 15:04:05 MST", "Thu, 17 Dec 2026 08:05:09 UTC")]
    #[case::short_fraction("15:04:05.999999999Z07:00", "08:05:09.12Z")]
    #[case::kitchen("03:04PM", "08:05AM")]
    #[case::other_text("at 100%", "at 100%")]
    fn formats_like_go(#[case] layout: &str, #[case] written: &str) {
        let time: Timestamp = "2026-12-17T08:05:09.12Z".parse().unwrap();
        assert_eq!(time.strftime(&super::format(layout)).to_string(), written);
    }
}
