//! The protocol between replicas of Dapr's placement, as far as it is needed: hashicorp/raft 1.7,
//! protocol version 3.
//!
//! A message is two `MessagePack` values: a request is its type and a map; a response is an error
//! text, empty if there was none, and a map (`net_transport.go`, `commands.go` there).

use std::{io, marker::PhantomData};

use bytes::{Buf, BufMut, BytesMut};
use rmp_serde::decode::Error;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::codec::{Decoder, Encoder, Framed};

/// The type of a leader's request; without entries it is a heartbeat.
pub(super) const APPEND_ENTRIES: u8 = 0;
/// The type of a candidate's request.
pub(super) const REQUEST_VOTE: u8 = 1;
/// The type of the request to begin an election now, as for a transfer of the leadership.
pub(super) const TIMEOUT_NOW: u8 = 3;
/// The type of the question whether a vote would be granted.
pub(super) const REQUEST_PRE_VOTE: u8 = 4;
/// A replica has this term from its start until it votes, or hears from a leader of Dapr's.
pub(super) const FIRST_TERM: u64 = 1;

const PROTOCOL_VERSION: u8 = 3;
/// In bytes. Dapr's log holds only its members and an empty entry for each leader, and 64 are sent at once.
const MAX_MESSAGE_BYTES: usize = 64 << 10;

/// The fields of requests and responses. Either side ignores those that a message does not have.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Body {
    pub(super) protocol_version: u8,
    pub(super) term: u64,
    /// The sender's ID.
    #[serde(rename = "ID")]
    pub(super) id: Option<String>,
    /// The sender's `host:port`. A follower that knows its leader by this votes for no other.
    pub(super) addr: Option<String>,
    /// Whether the candidate was sent [`TIMEOUT_NOW`].
    pub(super) leadership_transfer: bool,
    /// The answer to [`APPEND_ENTRIES`].
    pub(super) success: bool,
    /// The answer to [`REQUEST_VOTE`] and [`REQUEST_PRE_VOTE`].
    pub(super) granted: bool,
}

/// Reads messages that begin with a `Head`: `u8` for requests, `String` for responses.
#[derive(Debug)]
pub(super) struct Codec<Head>(PhantomData<Head>);

/// Frames a connection to or from such a replica.
pub(super) fn framed<S: AsyncRead + AsyncWrite, Head>(stream: S) -> Framed<S, Codec<Head>> {
    Framed::new(stream, Codec(PhantomData))
}

/// Whether a connection begins with such a request: a type, and a map of up to 15 fields. Read as
/// the length of a message of ours, that is more than one may have.
pub(in crate::replicas) fn begins_request(bytes: &[u8]) -> bool {
    matches!(bytes, [_, 0x80..=0x8f, ..])
}

// === impl Body ===

impl Body {
    /// A message of this term.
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
    // The deepest is an entry in the list of a request.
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

    /// The response of hashicorp/raft 1.7.3 to an outdated term, with text as raw bytes.
    const RESPONSE: &[u8] =
        b"\xa0\x87\xa4Addr\xa3a:1\xa2ID\xa1a\xa7LastLog\x02\xaeNoRetryBackoff\xc2\
        \xafProtocolVersion\x03\xa7Success\xc2\xa4Term\x2a";

    fn decode<Head: DeserializeOwned>(bytes: &mut BytesMut) -> io::Result<Option<(Head, Body)>> {
        Codec(PhantomData).decode(bytes)
    }

    #[test]
    fn a_request_is_its_type_and_a_map() {
        let (mut codec, mut bytes) = (Codec::<u8>(PhantomData), BytesMut::new());
        let request = || (TIMEOUT_NOW, Body::new(7));
        codec.encode(request(), &mut bytes).unwrap();
        assert!(bytes.starts_with(b"\x03\x87\xafProtocolVersion\x03\xa4Term\x07"));
        assert!(begins_request(&bytes));
        assert_eq!(codec.decode(&mut bytes).unwrap(), Some(request()));
    }

    #[test]
    fn entries_are_skipped_though_their_bytes_are_sent_as_text() {
        let request = b"\x00\x83\xa7Entries\x91\x81\xa4Data\xa2\xff\xfe\
            \xafProtocolVersion\x03\xa4Term\x02";
        let read = decode(&mut request[..].into()).unwrap();
        assert_eq!(read, Some((APPEND_ENTRIES, Body::new(2))));
    }

    #[test]
    fn a_response_is_read_when_it_is_complete() {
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
    fn an_invalid_deep_or_long_response_is_an_error() {
        let field = |value: &[u8]| [b"\xa0\x81\xa1x", value].concat();
        let long = [&[0xdb, 1, 0, 0, 0][..], &vec![0; MAX_MESSAGE_BYTES]].concat();
        let (deep, long) = (field(&[0x91; 100]), field(&long));
        for bytes in [&b"{\"Vote\":1}"[..], b"\xc0", &[0xa0; 8], &deep, &long] {
            assert!(decode::<String>(&mut bytes.into()).is_err());
        }
    }
}
