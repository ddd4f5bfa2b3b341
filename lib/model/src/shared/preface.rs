//! The bytes that start each connection to the [port-forward port](super::PORT_FORWARD_PORT).
//!
//! daprd can reach this loopback port too, when it invokes a URL or a Component sends a request. No
//! HTTP client can send the preface, because it starts with a zero byte.
//!
//! The preface also names the token that every request on the connection must carry. `trilby connect`
//! therefore protects its local port without having to read the requests.

use super::key::TokenDigest;

const MAGIC: &str = "\0trilby\0";

/// Length of a preface in bytes: the magic, and a SHA-256 digest in hexadecimal.
pub const LEN: usize = MAGIC.len() + 64;

/// Returns the preface for requests that have `token` in their `dapr-api-token` header. An empty
/// token matches requests without that header.
pub fn of(token: &str) -> String {
    let digest = TokenDigest::of(token.as_bytes()).to_hexadecimal();
    format!("{MAGIC}{digest}")
}

/// Returns the digest of the token that `bytes` name, or `None` if they are not a preface.
pub fn parse(bytes: &[u8; LEN]) -> Option<TokenDigest> {
    TokenDigest::parse(str::from_utf8(bytes).ok()?.strip_prefix(MAGIC)?)
}
