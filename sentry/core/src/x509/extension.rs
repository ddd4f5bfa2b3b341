//! DER encoding of the X.509 extensions that sentry adds to certificates.

use std::net::IpAddr;

use aws_lc_rs::digest::{SHA256, digest};
use yasna::{Tag, construct_der, tags::TAG_BOOLEAN};

use super::der::{object_id, octet_string, primitive, sequence};

const SUBJECT_KEY_ID: &[u64] = &[2, 5, 29, 14];
const KEY_USAGE: &[u64] = &[2, 5, 29, 15];
const SUBJECT_ALT_NAME: &[u64] = &[2, 5, 29, 17];
const BASIC_CONSTRAINTS: &[u64] = &[2, 5, 29, 19];
const AUTHORITY_KEY_ID: &[u64] = &[2, 5, 29, 35];
const EXTENDED_KEY_USAGE: &[u64] = &[2, 5, 29, 37];
const SERVER_AUTH: &[u64] = &[1, 3, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u64] = &[1, 3, 6, 1, 5, 5, 7, 3, 2];

/// Tags of the `GeneralName` alternatives (RFC 5280 section 4.2.1.6).
const DNS_NAME: u64 = 2;
const URI: u64 = 6;
const ADDRESS: u64 = 7;

/// A permitted use of a key. The discriminant is its bit position in the key usage extension,
/// counted from the most significant bit.
#[derive(Clone, Copy)]
pub(crate) enum KeyUsage {
    DigitalSignature = 0,
    KeyCertSign = 5,
    CrlSign = 6,
}

fn extension(oid: &[u64], critical: bool, value: &[u8]) -> Vec<u8> {
    let critical = if critical { is_true() } else { Vec::new() };
    sequence(&[&object_id(oid), &critical, &octet_string(value)])
}

fn is_true() -> Vec<u8> {
    primitive(TAG_BOOLEAN, &[0xff])
}

pub(crate) fn key_usage(usages: &[KeyUsage]) -> Vec<u8> {
    let bit = |bits, usage: &KeyUsage| bits | 0x80 >> (*usage as u8);
    let bits = usages.iter().fold(0_u8, bit);
    let length = 8 - bits.trailing_zeros() as usize;
    let value = construct_der(|writer| writer.write_bitvec_bytes(&[bits], length));
    extension(KEY_USAGE, true, &value)
}

pub(crate) fn server_and_client() -> Vec<u8> {
    let purposes = sequence(&[&object_id(SERVER_AUTH), &object_id(CLIENT_AUTH)]);
    extension(EXTENDED_KEY_USAGE, false, &purposes)
}

/// Encodes the basic constraints of a CA certificate without a path length limit.
pub(crate) fn ca_constraints() -> Vec<u8> {
    extension(BASIC_CONSTRAINTS, true, &sequence(&[&is_true()]))
}

/// Encodes the subject key identifier, which identifies the certificate's own key.
pub(crate) fn subject_key_id(id: &[u8]) -> Vec<u8> {
    extension(SUBJECT_KEY_ID, false, &octet_string(id))
}

/// Encodes the authority key identifier, which identifies the key that signs the certificate.
pub(crate) fn authority_key_id(id: &[u8]) -> Vec<u8> {
    let id = sequence(&[&primitive(Tag::context(0), id)]);
    extension(AUTHORITY_KEY_ID, false, &id)
}

/// Encodes the subject alternative names. The extension is critical, because workload certificates
/// have an empty subject (RFC 5280 section 4.2.1.6).
pub(crate) fn alternative_names(hosts: &[String], uri: &str) -> Vec<u8> {
    let name = |tag, name: &[u8]| primitive(Tag::context(tag), name);
    let host = |host: &String| match host.parse() {
        Ok(IpAddr::V4(address)) => name(ADDRESS, &address.octets()),
        Ok(IpAddr::V6(address)) => name(ADDRESS, &address.octets()),
        Err(_) => name(DNS_NAME, host.as_bytes()),
    };
    let mut names: Vec<_> = hosts.iter().map(host).collect();
    names.push(name(URI, uri.as_bytes()));
    extension(SUBJECT_ALT_NAME, true, &sequence(&[&names.concat()]))
}

/// Encodes a non-critical extension whose value is `bytes` in an octet string.
pub(crate) fn octets(oid: &[u64], bytes: &[u8]) -> Vec<u8> {
    extension(oid, false, &octet_string(bytes))
}

/// Returns a key identifier: the leftmost 160 bits of the public key's SHA-256 hash (RFC 7093,
/// method 1).
pub(crate) fn key_id(public_key_bits: &[u8]) -> Vec<u8> {
    let hash = digest(&SHA256, public_key_bits);
    hash.as_ref().iter().take(20).copied().collect()
}
