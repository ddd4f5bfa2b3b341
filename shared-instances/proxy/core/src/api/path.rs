//! Checks the path that an app receives when a key invokes it.
//!
//! Web frameworks read a path in different ways. They may decode it again, ignore its case, treat a
//! backslash as a slash, or drop parameters after a semicolon. The checks assume all of these.

use percent_encoding::percent_decode_str;

use super::refusal::Refusal;

/// The routes on which daprd calls an app: the first segment, and the least number of segments (Dapr:
/// `pkg/channel/http/http_channel.go`, `pkg/actors/targets/app/transport/http/http.go` and
/// `pkg/api/http/http.go`).
const DAPRD_ROUTES: [(&str, usize); 4] =
    [("dapr", 2), ("actors", 2), ("job", 2), ("configuration", 3)];

/// Maximum number of layers of percent encoding. The limit bounds the time for decoding.
const MAX_ENCODINGS: usize = 4;

const SEPARATORS: [char; 2] = ['/', '\\'];

/// The path of an invocation as daprd passes it on. It is not one of daprd's own routes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppPath(String);

impl AppPath {
    /// Checks a path that daprd does not decode any further. The leading slash is optional.
    pub(super) fn parse(path: &str) -> Result<Self, Refusal> {
        let decoded = fully_decoded(path)?;
        let segments = decoded.split(SEPARATORS).map(significant_part);
        let mut segments = segments.filter(|segment| !segment.is_empty());
        if segments.clone().any(is_dots) {
            return Err(Refusal::AmbiguousPath);
        }
        let first = case_folded(segments.next().unwrap_or_default());
        let count = 1 + segments.count();
        let is_route = |(name, least): &(&str, usize)| first == *name && count >= *least;
        if DAPRD_ROUTES.iter().any(is_route) {
            return Err(Refusal::DaprdRoute);
        }
        Ok(Self(path.to_owned()))
    }

    /// Returns true if the first segments of the path are exactly those of `prefix`.
    pub fn starts_with(&self, prefix: &str) -> bool {
        let mut segments = self.0.split('/').filter(|segment| !segment.is_empty());
        let mut expected = prefix.split('/').filter(|segment| !segment.is_empty());
        expected.all(|expected| segments.next() == Some(expected))
    }
}

/// Returns true if every framework reads `name` as one segment that does not lead to another path.
pub(super) fn is_one_segment(name: &str) -> bool {
    let is_plain = |name: String| !name.contains(SEPARATORS) && !is_dots(significant_part(&name));
    fully_decoded(name).is_ok_and(is_plain)
}

fn fully_decoded(text: &str) -> Result<String, Refusal> {
    let mut text = text.to_owned();
    for _ in 0..=MAX_ENCODINGS {
        let decoded = percent_decode_str(&text).decode_utf8_lossy();
        if decoded == text {
            return Ok(text);
        }
        text = decoded.into_owned();
    }
    Err(Refusal::AmbiguousPath)
}

/// Converts text to lowercase, including the letters that some languages match with ASCII: the long s
/// (U+017F), the dotless i (U+0131) and the dotted capital I (U+0130).
fn case_folded(text: &str) -> String {
    text.replace('\u{130}', "i").to_uppercase().to_lowercase()
}

/// Returns a segment without parameters, query, fragment, and surrounding spaces or control characters.
fn significant_part(segment: &str) -> &str {
    let name = segment.split([';', '?', '#']).next().unwrap_or_default();
    name.trim_matches(|character: char| character.is_whitespace() || character.is_control())
}

fn is_dots(segment: &str) -> bool {
    matches!(segment, "." | "..")
}
