//! Encodes each placement order once for all streams of a namespace.

use std::collections::HashMap;

use bytes::Bytes;
use trilby_placement_core::{Order, Step};

use crate::wire::Frames;

/// The latest order of each kind.
#[derive(Default)]
pub(crate) struct FrameCache(HashMap<Step, Entry>);

/// The properties of a stream that select the encoding of an order.
#[derive(Clone, Copy)]
pub(crate) struct Recipient {
    pub(crate) accepts_gzip: bool,
    pub(crate) has_lease: bool,
}

struct Entry {
    version: u64,
    /// The revision of the hosts at the time of encoding.
    revision: u64,
    frames: Frames,
    /// The writes that begin with this entry, by their order and by whether they are compressed.
    writes: HashMap<(Step, bool), Bytes>,
}

impl FrameCache {
    /// Returns the bytes to write for an order. `revision` identifies the table that `encode` uses.
    pub(crate) fn bytes(
        &mut self,
        order: Order,
        revision: u64,
        recipient: Recipient,
        encode: impl Fn(Order) -> Frames,
    ) -> Bytes {
        let gzip = recipient.accepts_gzip;
        let leased = order.step.with_lease().filter(|_| recipient.has_lease);
        let (step, rest) = leased.unwrap_or((order.step, &[]));
        let new = || Entry {
            version: order.version,
            revision,
            frames: encode(Order { step, ..order }),
            writes: HashMap::new(),
        };
        let entry = self.0.entry(step).or_insert_with(new);
        // An UNLOCK must repeat the table of its round, even if hosts have changed since.
        let is_repeated = step != order.step;
        if entry.version != order.version || (entry.revision != revision && !is_repeated) {
            *entry = new();
        }
        let first = entry.frames.bytes(gzip);
        if rest.is_empty() {
            return first;
        }
        let write = entry.writes.entry((order.step, gzip)).or_insert_with(|| {
            let rest = rest.iter().map(|&step| encode(Order { step, ..order }));
            let rest = rest.map(|frames| frames.bytes(gzip));
            let parts: Vec<_> = std::iter::once(first).chain(rest).collect();
            parts.concat().into()
        });
        write.clone()
    }
}

#[cfg(test)]
mod tests {
    use trilby_placement_core::Table;

    use super::*;

    #[test]
    fn unlock_with_a_lease_repeats_the_table_of_its_round() {
        // The replication factor stands for the content of the table.
        let encode = |factor| move |order| Frames::new(order, &Table::default(), factor);
        let order = |step| Order { step, version: 7 };
        let expected = |steps: &[Step]| {
            let frames = steps
                .iter()
                .map(|step| encode(1)(order(*step)).bytes(false));
            frames.collect::<Vec<_>>().concat()
        };
        let recipient = Recipient {
            accepts_gzip: false,
            has_lease: true,
        };
        let mut cache = FrameCache::default();
        assert_eq!(
            cache.bytes(order(Step::Update), 1, recipient, encode(1)),
            expected(&[Step::Update, Step::Lock])
        );
        assert_eq!(
            cache.bytes(order(Step::Unlock), 2, recipient, encode(2)),
            expected(&[Step::Update, Step::Unlock, Step::Lock])
        );
    }
}
