//! Repairs JSON that Trilby's libraries cannot parse. The API server accepts such JSON, so any
//! tenant can put it into an object.
//!
//! A single unparsable object would make every list or watch of its kind fail, for all namespaces.
//! The sanitizer makes two repairs and leaves all other bytes unchanged:
//!
//! - Kubernetes timestamp fields are clamped to the range that `jiff` supports. These fields are
//!   identified by their path. Timestamps in annotations, labels, data and the specs of Dapr's
//!   resources are therefore never changed.
//! - An object or array becomes `null` if it exceeds the nesting limit of `serde_json`.

mod scope;

use trilby_net::JsonScanner;

use scope::Scope;

/// The maximum nesting depth that `serde_json` parses. The API server accepts 10,000 levels.
const MAX_DEPTH: usize = 127;
/// The maximum length of a field name or timestamp that the sanitizer inspects, in bytes, including
/// the quotes.
const MAX_STRING: usize = 64;
/// The timestamp that replaces any time before the year 0.
const EARLIEST: &str = "0000-01-01T00:00:00Z";
/// The latest timestamp that the sanitizer outputs. Later timestamps are replaced with this value.
/// The value is 22 hours before [`jiff::Timestamp::MAX`], so that callers can add a timeout without
/// overflow.
const LATEST: &str = "9999-12-29T23:59:59Z";

/// Repairs one body of JSON, which may arrive in chunks of any size.
#[derive(Debug, Default)]
pub struct Sanitizer {
    scanner: JsonScanner,
    /// The [`Scope`] of each JSON object or array that is not closed yet, outermost first. The list
    /// has at most [`MAX_DEPTH`] entries.
    scopes: Vec<Scope>,
    /// How many levels deeper than [`MAX_DEPTH`] the input is currently nested. Input is skipped
    /// while this number is above zero.
    skipped_depth: usize,
    /// The [`Scope`] of the current field's value. Set when the colon after the field name is read.
    value: Option<Scope>,
    /// The first [`MAX_STRING`] bytes of the current string.
    string: Vec<u8>,
}

// === impl Sanitizer ===

impl Sanitizer {
    /// Repairs the next chunk of the body and returns the result. If the chunk ends inside a
    /// timestamp, that timestamp is returned with a later chunk.
    pub fn sanitize(&mut self, chunk: &[u8]) -> Vec<u8> {
        let mut output = Vec::with_capacity(chunk.len());
        for &byte in chunk {
            match self.scanner.outside_strings(byte) {
                syntax if self.skipped_depth > 0 => self.skip(syntax),
                Some(b'{' | b'[') if self.scopes.len() == MAX_DEPTH => self.cut(&mut output),
                Some(byte) => self.push_syntax(byte, &mut output),
                None => self.push_string(byte, &mut output),
            }
        }
        output
    }

    /// Writes `null` in place of an object or array that is nested too deeply, and starts skipping
    /// its content.
    fn cut(&mut self, output: &mut Vec<u8>) {
        output.extend(b"null");
        self.skipped_depth = 1;
    }

    fn skip(&mut self, syntax: Option<u8>) {
        match syntax {
            Some(b'{' | b'[') => self.skipped_depth += 1,
            Some(b'}' | b']') => self.skipped_depth -= 1,
            _ => {}
        }
    }

    fn push_string(&mut self, byte: u8, output: &mut Vec<u8>) {
        if self.string.len() < MAX_STRING {
            self.string.push(byte);
        } else if self.is_time() {
            output.append(&mut self.string);
            self.value = None;
        }
        if !self.is_time() {
            output.push(byte);
        }
    }

    fn push_syntax(&mut self, byte: u8, output: &mut Vec<u8>) {
        if self.is_time() {
            push_time(&self.string, output);
        }
        let parent = self.scopes.last().copied().unwrap_or(Scope::Object);
        match byte {
            b':' => self.value = Some(parent.field(unquoted(&self.string))),
            b'{' | b'[' => self.scopes.push(self.value.take().unwrap_or(parent)),
            b'}' | b']' => {
                self.scopes.pop();
                self.value = None;
            }
            b',' => self.value = None,
            _ => {}
        }
        self.string.clear();
        output.push(byte);
    }

    fn is_time(&self) -> bool {
        self.value == Some(Scope::Time)
    }
}

fn unquoted(string: &[u8]) -> &[u8] {
    let text = string.strip_prefix(b"\"");
    text.and_then(|text| text.strip_suffix(b"\""))
        .unwrap_or_default()
}

/// Writes the JSON string of a timestamp field, clamped to the supported range.
fn push_time(string: &[u8], output: &mut Vec<u8>) {
    let time = str::from_utf8(unquoted(string)).unwrap_or_default();
    match clamped(time) {
        Some(time) => output.extend(format!("\"{time}\"").bytes()),
        None => output.extend(string),
    }
}

/// Returns a replacement for `time` if `time` is outside the supported range.
///
/// Such timestamps occur because the API server converts times to UTC. A time zone offset can then
/// shift the year to -1 or 10000.
fn clamped(time: &str) -> Option<&'static str> {
    if time.starts_with("-0001-") {
        return Some(EARLIEST);
    }
    (time.starts_with("9999-12-3") || time.starts_with("10000-")).then_some(LATEST)
}

#[cfg(test)]
mod tests;
