//! Implements the protocol between Dapr's placement replicas (hashicorp/raft 1.7, protocol version
//! 3). Only the parts that Trilby needs are implemented.
//!
//! A message consists of two `MessagePack` values. A request consists of its type and a map. A
//! response consists of an error string and a map. The error string is empty on success. See
//! `net_transport.go` and `commands.go` in hashicorp/raft.

use std::{io, marker::PhantomData};

use bytes::{Buf, BufMut, BytesMut};
use rmp_serde::decode::Error;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::codec::{Decoder, Encoder, Framed};

/// The type of the request that a leader sends to append entries. A request without entries is a
/// heartbeat.
pub(super) const APPEND_ENTRIES: u8 = 0;
/// The request type with which a candidate requests a vote.
pub(super) const REQUEST_VOTE: u8 = 1;
/// The request type that makes a replica start an election immediately, for a leadership transfer.
pub(super) const TIMEOUT_NOW: u8 = 3;
/// The request type that checks whether a vote would be granted.
pub(super) const REQUEST_PRE_VOTE: u8 = 4;
/// The initial Raft term of a Dapr replica. The replica keeps this term until it votes or hears
/// from a Dapr leader.
pub(super) const FIRST_TERM: u64 = 1;

const PROTOCOL_VERSION: u8 = 3;
/// The maximum size of a message, in bytes. Dapr's log contains only the membership and one empty
/// entry per leader, and a request carries at most 64 entries.
const MAX_MESSAGE_BYTES: usize = 64 << 10;

/// The fields of all requests and responses. The receiver ignores fields that do not belong to the
/// message type.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Body {
    pub(super) protocol_version: u8,
    pub(super) term: u64,
    /// The sender's ID.
    #[serde(rename = "ID")]
    pub(super) id: Option<String>,
    /// The sender's `host:port`. Once a follower has recorded its leader's address, the follower
    /// votes for no other replica.
    pub(super) addr: Option<String>,
    /// True if the candidate started the election because it received [`TIMEOUT_NOW`].
    pub(super) leadership_transfer: bool,
    /// True if an [`APPEND_ENTRIES`] request was accepted.
    pub(super) success: bool,
    /// True if a [`REQUEST_VOTE`] or [`REQUEST_PRE_VOTE`] request was granted.
    pub(super) granted: bool,
}

/// The codec for hashicorp/raft messages. `Head` is the first value of a received message: `u8` for
/// requests and `String` for responses.
#[derive(Debug)]
pub(super) struct Codec<Head>(PhantomData<Head>);

/// Wraps a connection to or from a Dapr replica in the hashicorp/raft framing.
pub(super) fn framed<S: AsyncRead + AsyncWrite, Head>(stream: S) -> Framed<S, Codec<Head>> {
    Framed::new(stream, Codec(PhantomData))
}

/// Returns true if `bytes` start a hashicorp/raft request: a type byte followed by a map of up to
/// 15 fields. A Trilby message cannot start this way, because its length prefix would exceed the
/// size limit.
pub(in crate::replicas) fn begins_request(bytes: &[u8]) -> bool {
    matches!(bytes, [_, 0x80..=0x8f, ..])
}

// === impl Body ===

impl Body {
    /// Creates a message with the given term.
    pub(super) fn new(term: u64) -> Self {
        Self {
            protocol_version: PROTOCOL_VERSION,
            term,
            ..Self::default()
        }
    }
}

// === impl Codec ===

impl<Head, Sent: Serialize> Encoder<(Sent, Body)> for Codec<Head> {
    type Error = io::Error;

    fn encode(&mut self, (head, body): (Sent, Body), bytes: &mut BytesMut) -> io::Result<()> {
        let mut writer = rmp_serde::Serializer::new(bytes.writer()).with_struct_map();
        head.serialize(&mut writer).map_err(io::Error::other)?;
        body.serialize(&mut writer).map_err(io::Error::other)
    }
}

impl<Head: DeserializeOwned> Decoder for Codec<Head> {
    type Item = (Head, Body);
    type Error = io::Error;

    fn decode(&mut self, bytes: &mut BytesMut) -> io::Result<Option<Self::Item>> {
        let mut rest = bytes.as_ref();
        match read(&mut rest) {
            Ok(message) => {
                bytes.advance(bytes.len() - rest.len());
                Ok(Some(message))
            }
            Err(error) if is_incomplete(&error) && bytes.len() < MAX_MESSAGE_BYTES => Ok(None),
            Err(error) => Err(io::Error::new(io::ErrorKind::InvalidData, error)),
        }
    }
}

fn read<Head: DeserializeOwned>(rest: &mut &[u8]) -> Result<(Head, Body), Error> {
    let mut reader = rmp_serde::Deserializer::new(rest);
    // The most deeply nested value is a log entry in the entry list of a request.
    reader.set_max_depth(8);
    let head = Head::deserialize(&mut reader)?;
    Ok((head, Body::deserialize(&mut reader)?))
}

fn is_incomplete(error: &Error) -> bool {
    match error {
        Error::InvalidMarkerRead(error) | Error::InvalidDataRead(error) => {
            error.kind() == io::ErrorKind::UnexpectedEof
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The response of hashicorp/raft 1.7.3 to a request with an outdated term, as sent on the
    /// wire.
    const RESPONSE: &[u8] =
        b"\xa0\x87\xa4Addr\xa3a:1\xa2ID\xa1a\xa7LastLog\x02\xaeNoRetryBackoff\xc2\
        \xafProtocolVersion\x03\xa7Success\xc2\xa4Term\x2a";

    fn decode<Head: DeserializeOwned>(bytes: &mut BytesMut) -> io::Result<Option<(Head, Body)>> {
        Codec(PhantomData).decode(bytes)
    }

    #[test]
    fn encodes_request_as_type_and_map() {
        let mut codec = Codec::<u8>(PhantomData);
        let mut bytes = BytesMut::new();
        let request = || (TIMEOUT_NOW, Body::new(7));
        codec.encode(request(), &mut bytes).unwrap();
        assert!(bytes.starts_with(b"\x03\x87\xafProtocolVersion\x03\xa4Term\x07"));
        assert!(begins_request(&bytes));
        assert_eq!(codec.decode(&mut bytes).unwrap(), Some(request()));
    }

    #[test]
    fn skips_entries_whose_data_is_an_invalid_string() {
        let request = b"\x00\x83\xa7Entries\x91\x81\xa4Data\xa2\xff\xfe\
            \xafProtocolVersion\x03\xa4Term\x02";
        let read = decode(&mut request[..].into()).unwrap();
        assert_eq!(read, Some((APPEND_ENTRIES, Body::new(2))));
    }

    #[test]
    fn decodes_response_only_when_complete() {
        for end in 0..RESPONSE.len() {
            let read = decode::<String>(&mut RESPONSE[..end].into()).unwrap();
            assert_eq!(read, None, "the first {end} bytes");
        }
        let mut twice = BytesMut::from(&[RESPONSE, RESPONSE].concat()[..]);
        for _ in 0..2 {
            let (_, read) = decode::<String>(&mut twice).unwrap().unwrap();
            assert_eq!((read.term, read.addr.as_deref()), (42, Some("a:1")));
        }
        assert!(twice.is_empty());
    }

    #[test]
    fn rejects_malformed_deeply_nested_or_oversized_response() {
        let field = |value: &[u8]| [b"\xa0\x81\xa1x", value].concat();
        let long = [&[0xdb, 1, 0, 0, 0][..], &vec![0; MAX_MESSAGE_BYTES]].concat();
        let deep = field(&[0x91; 100]);
        let long = field(&long);
        for bytes in [&b"{\"Vote\":1}"[..], b"\xc0", &[0xa0; 8], &deep, &long] {
            assert!(decode::<String>(&mut bytes.into()).is_err());
        }
    }
}
