//! Converts between a gRPC body and its messages.

use prost::bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::api::GRPC_PREFIX_BYTES;

/// The part of a body that has been received, but not yet returned as a message.
#[derive(Debug, Default)]
pub struct Splitter(BytesMut);

impl Splitter {
    /// Appends the next data of the body.
    pub fn push(&mut self, data: &[u8]) {
        self.0.extend_from_slice(data);
    }

    /// Returns the size of the data that has not been returned yet.
    pub fn pending_bytes(&self) -> usize {
        self.0.len()
    }

    /// Returns the next message without its prefix, if it is complete.
    pub fn pop(&mut self) -> Option<Bytes> {
        let ([_, length @ ..], rest) = self.0.split_first_chunk::<GRPC_PREFIX_BYTES>()?;
        let length = u32::from_be_bytes(*length) as usize;
        if rest.len() < length {
            return None;
        }
        self.0.advance(GRPC_PREFIX_BYTES);
        let message = self.0.split_to(length).freeze();
        if self.0.is_empty() {
            // An idle stream must not keep the memory of its largest message.
            self.0 = BytesMut::new();
        }
        Some(message)
    }
}

/// Returns an uncompressed message with its prefix.
pub fn framed(message: &[u8]) -> Bytes {
    let mut frame = BytesMut::with_capacity(GRPC_PREFIX_BYTES + message.len());
    frame.put_u8(0);
    frame.put_u32(u32::try_from(message.len()).unwrap_or(u32::MAX));
    frame.put_slice(message);
    frame.freeze()
}
