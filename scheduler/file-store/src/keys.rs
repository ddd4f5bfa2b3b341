//! The table that stores the keys, and the functions that read it.

use std::{
    collections::BTreeMap,
    ops::{Bound, RangeBounds},
};

use bytes::Bytes;
use redb::{ReadableTable, TableDefinition};
use trilby_proto::etcd::{
    KeyValue, RangeRequest, RangeResponse,
    range_request::{SortOrder, SortTarget},
};

use crate::error::Error;

/// The stored data of a key: create revision, modification revision, version, lease ID and value.
pub(crate) type Record = (i64, i64, i64, i64, &'static [u8]);

pub(crate) const KEYS: TableDefinition<&[u8], Record> = TableDefinition::new("keys");

/// Storage overhead of each key, in bytes: four numbers and two offsets. The key's name and value
/// are counted separately.
const OVERHEAD: usize = 40;

/// Returns the bytes that a key takes in the file, without the unused part of its page.
pub(crate) fn size(key: &[u8], value: &[u8]) -> i64 {
    i64::try_from(OVERHEAD + key.len() + value.len()).unwrap_or(i64::MAX)
}

/// Returns the sum of [`size`] over all keys. Reads the whole table.
pub(crate) fn total_size(
    keys: &impl ReadableTable<&'static [u8], Record>,
) -> Result<i64, redb::Error> {
    let entries = keys.iter()?;
    let sizes = entries.map(|entry| entry.map(|(key, record)| size(key.value(), record.value().4)));
    Ok(sizes.sum::<Result<_, _>>()?)
}

/// Converts an etcd key range to bounds. An empty `end` selects only `key`. An `end` of `\0`
/// selects `key` and all later keys.
pub(crate) fn bounds<'k>(key: &'k [u8], end: &'k [u8]) -> (Bound<&'k [u8]>, Bound<&'k [u8]>) {
    let end = match end {
        [] => Bound::Included(key),
        [0] => Bound::Unbounded,
        _ => Bound::Excluded(end.max(key)),
    };
    (Bound::Included(key), end)
}

/// Returns true if `key` is within the bounds.
pub(crate) fn contain((start, end): (Bound<&[u8]>, Bound<&[u8]>), key: &[u8]) -> bool {
    RangeBounds::<&[u8]>::contains(&(start, end), &key)
}

/// Returns a key with its value and metadata, or `None` if it does not exist.
pub(crate) fn get(
    keys: &impl ReadableTable<&'static [u8], Record>,
    key: &Bytes,
) -> Result<Option<KeyValue>, Error> {
    let found = keys.get(&**key)?;
    Ok(found.map(|found| key_value(key.clone(), found.value())))
}

/// Returns the keys in a range. The entries of `changed` override the table. Callers use `changed`
/// to read at an older revision.
pub(crate) fn range(
    keys: &impl ReadableTable<&'static [u8], Record>,
    request: &RangeRequest,
    changed: BTreeMap<Bytes, Option<KeyValue>>,
) -> Result<RangeResponse, Error> {
    let is_by_key = request.sort_target() == SortTarget::Key;
    if !is_by_key || request.sort_order() == SortOrder::Descend {
        return Err(Error::Unsupported(
            "any sort order other than ascending by key",
        ));
    }
    let limit = usize::try_from(request.limit).unwrap_or_default();
    let limit = if limit == 0 { usize::MAX } else { limit };
    let keys_only = request.keys_only || request.count_only;
    let bounds = bounds(&request.key, &request.range_end);
    let mut kvs = Vec::new();
    for entry in keys.range(bounds)? {
        let (key, record) = entry?;
        if kvs.len() > limit {
            break;
        }
        if !changed.contains_key(key.value()) {
            let mut record = record.value();
            if keys_only {
                record.4 = &[];
            }
            kvs.push(key_value(Bytes::copy_from_slice(key.value()), record));
        }
    }
    let changed = changed.into_values().flatten();
    for mut found in changed.filter(|found| contain(bounds, &found.key)) {
        if keys_only {
            found.value.clear();
        }
        kvs.push(found);
    }
    kvs.sort_unstable_by(|one, other| one.key.cmp(&other.key));
    let count = i64::try_from(kvs.len()).unwrap_or(i64::MAX);
    let more = kvs.len() > limit;
    kvs.truncate(if request.count_only { 0 } else { limit });
    Ok(RangeResponse {
        header: None,
        kvs,
        more,
        count,
    })
}

fn key_value(key: Bytes, record: <Record as redb::Value>::SelfType<'_>) -> KeyValue {
    let (create_revision, mod_revision, version, lease, value) = record;
    KeyValue {
        key,
        create_revision,
        mod_revision,
        version,
        value: Bytes::copy_from_slice(value),
        lease,
    }
}
