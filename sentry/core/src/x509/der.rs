//! Helpers that build DER values from already encoded parts.

use yasna::models::{ObjectIdentifier, TaggedDerValue};
use yasna::tags::{TAG_BITSTRING, TAG_OCTETSTRING, TAG_SEQUENCE, TAG_SET};
use yasna::{PCBit, Tag, construct_der};

fn tagged(tag: Tag, kind: PCBit, content: Vec<u8>) -> Vec<u8> {
    let value = TaggedDerValue::from_tag_pc_and_bytes(tag, kind, content);
    construct_der(|writer| writer.write_tagged_der(&value))
}

pub(crate) fn primitive(tag: Tag, content: &[u8]) -> Vec<u8> {
    tagged(tag, PCBit::Primitive, content.to_vec())
}

pub(crate) fn constructed(tag: Tag, parts: &[&[u8]]) -> Vec<u8> {
    tagged(tag, PCBit::Constructed, parts.concat())
}

pub(crate) fn sequence(parts: &[&[u8]]) -> Vec<u8> {
    constructed(TAG_SEQUENCE, parts)
}

pub(crate) fn object_id(oid: &[u64]) -> Vec<u8> {
    construct_der(|writer| writer.write_oid(&ObjectIdentifier::from_slice(oid)))
}

pub(crate) fn octet_string(bytes: &[u8]) -> Vec<u8> {
    primitive(TAG_OCTETSTRING, bytes)
}

/// Encodes whole bytes as a DER bit string.
pub(crate) fn bit_string(bytes: &[u8]) -> Vec<u8> {
    primitive(TAG_BITSTRING, &[&[0], bytes].concat())
}

/// Encodes a distinguished name with the given attributes, in order.
pub(crate) fn name(attributes: &[(&[u64], Vec<u8>)]) -> Vec<u8> {
    let set = |(oid, value): &(&[u64], Vec<u8>)| {
        constructed(TAG_SET, &[&sequence(&[&object_id(oid), value])])
    };
    sequence(&[&attributes.iter().map(set).collect::<Vec<_>>().concat()])
}
