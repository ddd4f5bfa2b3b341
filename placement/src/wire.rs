//! Converts protobuf messages from sidecars, and encodes placement orders (LOCK, UPDATE, UNLOCK).

use std::{cell::OnceCell, io::Write};

use bytes::{BufMut, Bytes, BytesMut};
use flate2::{Compression, write::GzEncoder};
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};
use tonic::Status;
use trilby_placement_core::{Address, Host, Operation, Order, Step, Table};
use trilby_proto::placement::v1;

/// Converts a client's protobuf message. Fails if the operation is unknown.
#[expect(
    deprecated,
    reason = "the state endpoint returns the deprecated fields"
)]
pub(crate) fn host(message: v1::Host) -> Result<Host, Status> {
    let operation = Operation::from_wire(message.operation).ok_or_else(|| {
        Status::invalid_argument(format!("unknown host operation {}", message.operation))
    })?;
    Ok(Host {
        name: message.name,
        port: message.port,
        load: message.load,
        entities: message.entities,
        id: message.id,
        pod: message.pod,
        api_level: message.api_level,
        namespace: message.namespace,
        operation,
        version: message.version,
        is_verified: false,
        lease: None,
    })
}

/// A placement order as a gRPC message, encoded once for all streams of a namespace.
pub(crate) struct Frames {
    plain: Bytes,
    /// The compressed frame, created for the first stream that accepts gzip.
    gzip: OnceCell<Option<Bytes>>,
}

/// The size of the compression flag and the length that precede each gRPC message, in bytes.
const PREFIX_BYTES: usize = 5;
/// The minimum size of a message that is compressed, in bytes.
const MIN_COMPRESSED_SIZE: usize = 512;

// === impl Frames ===

impl Frames {
    /// Encodes a placement order. An UPDATE or a reset includes the table.
    pub(crate) fn new(order: Order, table: &Table, replication_factor: i64) -> Self {
        let mut message = Vec::new();
        let factor = match order.step {
            Step::Update => Some(replication_factor),
            Step::Reset => Some(different_factor(replication_factor)),
            Step::Lock | Step::Unlock | Step::Renew => None,
        };
        if let Some(factor) = factor {
            put_bytes(&mut message, 1, &tables(order, table, factor));
        }
        put_bytes(&mut message, 2, operation(order.step).as_bytes());
        put_number(&mut message, 3, order.version);
        Self {
            plain: prefixed(false, &message),
            gzip: OnceCell::new(),
        }
    }

    /// Returns the uncompressed size in bytes. The message size limit of sidecars applies to this
    /// size.
    pub(crate) fn uncompressed_len(&self) -> usize {
        self.plain.len() - PREFIX_BYTES
    }

    /// Returns the frame to send. It is compressed if `gzip` is true and the message is large
    /// enough.
    pub(crate) fn bytes(&self, gzip: bool) -> Bytes {
        let compressed = gzip && self.uncompressed_len() >= MIN_COMPRESSED_SIZE;
        let short = compressed.then(|| self.gzip.get_or_init(|| self.compress()).clone());
        short.flatten().unwrap_or_else(|| self.plain.clone())
    }

    fn compress(&self) -> Option<Bytes> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        // Writing to memory cannot fail. If it did, the message would be sent uncompressed.
        encoder.write_all(self.plain.get(PREFIX_BYTES..)?).ok()?;
        Some(prefixed(true, &encoder.finish().ok()?))
    }
}

fn prefixed(compressed: bool, message: &[u8]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(PREFIX_BYTES + message.len());
    bytes.put_u8(compressed.into());
    // A table cannot exceed 4 GiB, because reports are bounded and memory limits the number of
    // streams.
    bytes.put_u32(u32::try_from(message.len()).unwrap_or(u32::MAX));
    bytes.put_slice(message);
    bytes.freeze()
}

fn operation(step: Step) -> &'static str {
    match step {
        Step::Lock | Step::Renew => "lock",
        Step::Reset | Step::Update => "update",
        Step::Unlock => "unlock",
    }
}

/// Returns the smallest replication factor other than the given one. Any other factor changes every
/// hash ring. The smallest factor is chosen because its rings are the cheapest to build.
fn different_factor(replication_factor: i64) -> i64 {
    if replication_factor == 1 { 2 } else { 1 }
}

/// Encodes the `PlacementTables` message by hand. prost would need a copy of every name. With
/// thousands of hosts, that copying would dominate the cost of a dissemination round.
fn tables(order: Order, table: &Table, replication_factor: i64) -> Vec<u8> {
    let mut tables = Vec::new();
    let mut entry = Vec::new();
    let mut hosts = Vec::new();
    let mut pair = Vec::new();
    for (kind, addresses) in table.types() {
        hosts.clear();
        for address in addresses {
            pair.clear();
            put_bytes(&mut pair, 1, address.name.as_bytes());
            put_host(&mut pair, address);
            put_bytes(&mut hosts, 3, &pair);
        }
        entry.clear();
        put_bytes(&mut entry, 1, kind.as_bytes());
        put_bytes(&mut entry, 2, &hosts);
        put_bytes(&mut tables, 1, &entry);
    }
    // Sidecars read the version from this field if the order's version is 0.
    put_bytes(&mut tables, 2, order.version.to_string().as_bytes());
    put_number(&mut tables, 4, replication_factor.cast_unsigned());
    tables
}

/// Encodes only the host fields that sidecars read. The host's actor types are omitted. Repeating
/// them in each of the host's entries would make the table grow quadratically.
fn put_host(out: &mut Vec<u8>, address: &Address) {
    let name = address.name.as_bytes();
    let id = address.id.as_bytes();
    let port = address.port.cast_unsigned();
    let length = field_len(1, name) + number_len(port) + field_len(5, id);
    encode_key(2, WireType::LengthDelimited, out);
    encode_varint(length as u64, out);
    put_bytes(out, 1, name);
    put_number(out, 2, port);
    put_bytes(out, 5, id);
}

fn put_bytes(out: &mut Vec<u8>, tag: u32, bytes: &[u8]) {
    if !bytes.is_empty() {
        encode_key(tag, WireType::LengthDelimited, out);
        encode_varint(bytes.len() as u64, out);
        out.extend_from_slice(bytes);
    }
}

fn put_number(out: &mut Vec<u8>, tag: u32, number: u64) {
    if number != 0 {
        encode_key(tag, WireType::Varint, out);
        encode_varint(number, out);
    }
}

fn field_len(tag: u32, bytes: &[u8]) -> usize {
    let length = bytes.len();
    if length == 0 {
        return 0;
    }
    key_len(tag) + encoded_len_varint(length as u64) + length
}

fn number_len(number: u64) -> usize {
    if number == 0 {
        return 0;
    }
    key_len(2) + encoded_len_varint(number)
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use prost::Message;
    use rstest::rstest;
    use trilby_placement_core::{Event, Namespace, StreamId};

    use super::*;
    use crate::{LeaderLease, shared::test_config};

    fn decoded(frames: &Frames) -> v1::PlacementOrder {
        let frame = frames.bytes(false);
        assert_eq!(frame[0], 0, "not compressed");
        let length = u32::from_be_bytes(frame[1..5].try_into().unwrap());
        assert_eq!(usize::try_from(length).unwrap(), frame.len() - 5);
        v1::PlacementOrder::decode(frame.slice(5..)).unwrap()
    }

    /// Returns a namespace whose table contains these hosts.
    fn namespace(hosts: impl IntoIterator<Item = Host>) -> Namespace {
        let timeout = std::time::Duration::from_secs(8);
        let settings = test_config(LeaderLease::unlimited()).settings;
        let mut namespace = Namespace::with_unknown_hosts(settings, timeout);
        for (stream, host) in (1..).map(StreamId).zip(hosts) {
            namespace.handle(std::time::Duration::ZERO, Event::Opened { stream, host });
        }
        namespace.tick(timeout);
        namespace
    }

    #[rstest]
    fn table_is_not_larger_than_its_hosts_reserve(
        #[values(1, 200, 20_000)] type_length: usize,
        #[values(1, 512)] name_length: usize,
        #[values(0, -1)] port: i64,
    ) {
        let host = Host {
            name: "n".repeat(name_length),
            id: "i".repeat(name_length),
            port,
            entities: (0..100)
                .map(|number| format!("{number:type_length$}"))
                .collect(),
            ..Host::default()
        };
        let order = Order {
            step: Step::Update,
            version: 7,
        };
        let size = |hosts: Option<Host>| {
            Frames::new(order, namespace(hosts).hosts().table(), 100).uncompressed_len()
        };
        assert!(size(Some(host.clone())) - size(None) <= host.table_bytes());
    }

    #[test]
    #[expect(deprecated, reason = "the deprecated field is still part of the API")]
    fn update_contains_only_fields_that_sidecars_read() {
        let host = Host {
            name: "1.2.3.4:5".into(),
            id: "app".into(),
            port: 6,
            pod: "pod".into(),
            entities: vec!["b".into(), "a".into()],
            ..Host::default()
        };
        let namespace = namespace([host]);
        let order = Order {
            step: Step::Update,
            version: 7,
        };
        let order = decoded(&Frames::new(order, namespace.hosts().table(), 100));
        assert_eq!((&*order.operation, order.version), ("update", 7));
        let tables = order.tables.unwrap();
        assert_eq!((&*tables.version, tables.replication_factor), ("7", 100));
        assert_eq!(tables.entries.keys().collect::<Vec<_>>(), ["a", "b"]);
        let name = "1.2.3.4:5".to_owned();
        let id = "app".to_owned();
        let host = v1::Host {
            name: name.clone(),
            id,
            port: 6,
            ..Default::default()
        };
        assert_eq!(tables.entries["a"].load_map, [(name, host)].into());
    }

    #[rstest]
    #[case(100, 1)]
    #[case(1, 2)]
    fn a_reset_is_an_update_with_another_replication_factor(
        #[case] factor: i64,
        #[case] other: i64,
    ) {
        let host = Host {
            entities: vec!["a".into()],
            ..Host::default()
        };
        let namespace = namespace([host]);
        let version = 7;
        let written = |step| {
            let order = Order { step, version };
            decoded(&Frames::new(order, namespace.hosts().table(), factor))
        };
        let reset = written(Step::Reset);
        let mut update = written(Step::Update);
        update.tables.as_mut().unwrap().replication_factor = other;
        assert_eq!(reset, update);
    }

    #[test]
    fn a_table_is_compressed_once_for_streams_that_accept_gzip() {
        let hosts = (0..100).map(|host| Host {
            name: format!("10.0.0.{host}:50002"),
            id: "app".into(),
            entities: vec!["a".into()],
            ..Host::default()
        });
        let namespace = namespace(hosts);
        let step = Step::Update;
        let frames = Frames::new(Order { step, version: 1 }, namespace.hosts().table(), 100);
        let plain = frames.bytes(false);
        let gzip = frames.bytes(true);
        assert_eq!((plain[0], gzip[0]), (0, 1));
        assert!(
            gzip.len() * 3 < plain.len(),
            "{} {}",
            gzip.len(),
            plain.len()
        );
        assert_eq!(
            gzip.as_ptr(),
            frames.bytes(true).as_ptr(),
            "the compressed frame must be reused"
        );
        let mut inflated = Vec::new();
        let mut decoder = flate2::read::GzDecoder::new(&gzip[PREFIX_BYTES..]);
        decoder.read_to_end(&mut inflated).unwrap();
        assert_eq!(inflated, plain[PREFIX_BYTES..]);
        let lock = Order {
            step: Step::Lock,
            version: 1,
        };
        assert_eq!(
            Frames::new(lock, namespace.hosts().table(), 100).bytes(true)[0],
            0
        );
    }

    #[test]
    fn locks_and_unlocks_carry_no_table() {
        for (step, word) in [(Step::Lock, "lock"), (Step::Unlock, "unlock")] {
            let order = decoded(&Frames::new(
                Order { step, version: 0 },
                &Table::default(),
                100,
            ));
            assert_eq!(
                (&*order.operation, order.version, order.tables),
                (word, 0, None)
            );
        }
    }

    #[test]
    fn distinguishes_version_zero_from_missing_version() {
        let message = v1::Host {
            version: Some(0),
            ..Default::default()
        };
        let bytes = message.encode_to_vec();
        assert_eq!(
            host(v1::Host::decode(&*bytes).unwrap()).unwrap().version,
            Some(0)
        );
        assert_eq!(host(v1::Host::default()).unwrap().version, None);
    }

    #[test]
    fn rejects_unknown_operation() {
        let status = host(v1::Host {
            operation: 9,
            ..Default::default()
        })
        .unwrap_err();
        assert_eq!(status.code(), tonic::Code::InvalidArgument);
    }
}
