//! A minimal HTTP/2 and gRPC client for a sidecar's placement stream.
//!
//! A full client library would decode every table for thousands of sidecars, and would use more CPU
//! than the server under test.

use trilby_test_process::http2::{
    ACK, DATA, DEFAULT_WINDOW, END_HEADERS, END_STREAM, GOAWAY, HEADERS, INITIAL_WINDOW_SIZE, PING,
    PREFACE, RST_STREAM, SETTINGS, WINDOW_UPDATE, frame,
};

/// The operation of a placement order: lock, update or unlock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Lock,
    Update,
    Unlock,
}

/// An event that was read from a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The server sent a placement order (lock, update or unlock).
    Order { step: Step, version: u64 },
    /// The server closed the stream or the connection.
    Closed,
}

/// The parser state of an HTTP/2 connection with a single stream.
#[derive(Default)]
pub(super) struct Connection {
    frames: Vec<u8>,
    messages: Vec<u8>,
    locked: u64,
    unacknowledged: usize,
}

const STREAM: u32 = 1;
/// Size of the HTTP/2 receive window, in bytes.
const WINDOW: u32 = 8 << 20;
/// Number of received bytes after which the client sends a window update.
const WINDOW_UPDATE_THRESHOLD: usize = 1 << 20;
/// Protobuf tags of the `operation` and `version` fields in a placement order. A tag combines the
/// field number and the wire type.
const OPERATION: u64 = 2 << 3 | 2;
const VERSION: u64 = 3 << 3;

/// Returns the bytes that a client sends to open the connection and its stream. The bytes include
/// `report` as the first message.
pub(super) fn open(report: &[u8]) -> Vec<u8> {
    let mut out = PREFACE.to_vec();
    let mut setting = INITIAL_WINDOW_SIZE.to_be_bytes().to_vec();
    setting.extend(WINDOW.to_be_bytes());
    frame(&mut out, SETTINGS, 0, 0, &setting);
    frame(
        &mut out,
        WINDOW_UPDATE,
        0,
        0,
        &(WINDOW - DEFAULT_WINDOW).to_be_bytes(),
    );
    let mut headers = vec![];
    for (name, value) in [
        (":method", "POST"),
        (":scheme", "http"),
        (
            ":path",
            "/dapr.proto.placement.v1.Placement/ReportDaprStatus",
        ),
        (":authority", "placement"),
        ("te", "trailers"),
        ("content-type", "application/grpc"),
        ("grpc-accept-encoding", "gzip"),
    ] {
        // A literal header field without indexing or Huffman coding.
        headers.push(0);
        put_bytes(&mut headers, name);
        put_bytes(&mut headers, value);
    }
    frame(&mut out, HEADERS, END_HEADERS, STREAM, &headers);
    message(&mut out, report);
    out
}

/// Appends a gRPC message to `out` as one DATA frame.
pub(super) fn message(out: &mut Vec<u8>, message: &[u8]) {
    let mut body = vec![0];
    body.extend(length(message).to_be_bytes());
    body.extend(message);
    frame(out, DATA, 0, STREAM, &body);
}

// === impl Connection ===

impl Connection {
    /// Parses received bytes. Appends the required HTTP/2 replies to `out` and the parsed events to
    /// `events`.
    pub(super) fn read(&mut self, bytes: &[u8], out: &mut Vec<u8>, events: &mut Vec<Event>) {
        self.frames.extend_from_slice(bytes);
        let mut at = 0;
        while let Some(header) = self.frames.get(at..at + 9) {
            let length = u32::from_be_bytes([0, header[0], header[1], header[2]]) as usize;
            let kind = header[3];
            let flags = header[4];
            let Some(payload) = self.frames.get(at + 9..at + 9 + length) else {
                break;
            };
            at += 9 + length;
            match kind {
                DATA => {
                    self.messages.extend_from_slice(payload);
                    self.unacknowledged += length;
                }
                SETTINGS if flags & ACK == 0 => frame(out, SETTINGS, ACK, 0, &[]),
                PING if flags & ACK == 0 => frame(out, PING, ACK, 0, payload),
                RST_STREAM | GOAWAY => events.push(Event::Closed),
                _ => {}
            }
            if kind == HEADERS && flags & END_STREAM != 0 {
                events.push(Event::Closed);
            }
        }
        self.frames.drain(..at);
        if self.unacknowledged > WINDOW_UPDATE_THRESHOLD {
            let increment = u32::try_from(self.unacknowledged)
                .unwrap_or(WINDOW)
                .to_be_bytes();
            frame(out, WINDOW_UPDATE, 0, 0, &increment);
            frame(out, WINDOW_UPDATE, 0, STREAM, &increment);
            self.unacknowledged = 0;
        }
        self.orders(events);
    }

    fn orders(&mut self, events: &mut Vec<Event>) {
        let mut at = 0;
        while let Some(prefix) = self.messages.get(at..at + 5) {
            let length = u32::from_be_bytes([prefix[1], prefix[2], prefix[3], prefix[4]]) as usize;
            let compressed = prefix[0] == 1;
            let Some(body) = self.messages.get(at + 5..at + 5 + length) else {
                break;
            };
            at += 5 + length;
            let (step, version) = if compressed {
                // Only table updates are large enough to be compressed. Their acknowledgment
                // carries the version of the preceding lock.
                (Step::Update, self.locked)
            } else {
                order(body)
            };
            if step == Step::Lock {
                self.locked = version;
            }
            events.push(Event::Order { step, version });
        }
        self.messages.drain(..at);
        if self.messages.is_empty() {
            self.messages = Vec::new();
        }
    }
}

/// Decodes the operation (lock, update or unlock) and the version of a `PlacementOrder` message.
/// Skips the placement table in the message.
fn order(mut body: &[u8]) -> (Step, u64) {
    let mut step = Step::Lock;
    let mut version = 0;
    while !body.is_empty() {
        let tag = varint(&mut body);
        let number = varint(&mut body);
        if tag == VERSION {
            version = number;
            continue;
        }
        let length = usize::try_from(number).unwrap_or(usize::MAX);
        let Some((value, rest)) = body.split_at_checked(length) else {
            break;
        };
        body = rest;
        step = match (tag, value) {
            (OPERATION, b"update") => Step::Update,
            (OPERATION, b"unlock") => Step::Unlock,
            _ => step,
        };
    }
    (step, version)
}

fn varint(bytes: &mut &[u8]) -> u64 {
    let mut value = 0;
    let mut shift = 0;
    while let Some((byte, rest)) = bytes.split_first() {
        *bytes = rest;
        value |= u64::from(byte & 0x7f) << shift;
        shift += 7;
        if byte & 0x80 == 0 {
            break;
        }
    }
    value
}

/// Appends a length-prefixed HPACK string. Supports only short strings, whose length fits in the
/// one-byte prefix.
fn put_bytes(out: &mut Vec<u8>, text: &str) {
    out.push(u8::try_from(text.len()).unwrap_or(u8::MAX));
    out.extend(text.as_bytes());
}

fn length(bytes: &[u8]) -> u32 {
    u32::try_from(bytes.len()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_orders_and_acknowledges_settings() {
        let mut bytes = vec![];
        let mut out = vec![];
        let mut events = vec![];
        frame(&mut bytes, SETTINGS, 0, 0, &[]);
        message(&mut bytes, &[18, 4, b'l', b'o', b'c', b'k', 24, 7]);
        let mut connection = Connection::default();
        for byte in bytes {
            connection.read(&[byte], &mut out, &mut events);
        }
        let lock = Event::Order {
            step: Step::Lock,
            version: 7,
        };
        assert_eq!(events, [lock]);
        assert_eq!(out, [0, 0, 0, SETTINGS, ACK, 0, 0, 0, 0]);
    }
}
