//! A model of etcd's transaction semantics. The model keeps a full copy of the keys for each
//! revision.

use std::{cmp::Ordering, collections::BTreeMap};

use bytes::Bytes;
use tonic::Code;
use trilby_proto::etcd::{
    Compare, DeleteRangeRequest, DeleteRangeResponse, Event, KeyValue, PutRequest, PutResponse,
    RangeRequest, RangeResponse, ResponseOp, TxnRequest, TxnResponse,
    compare::{CompareResult, TargetUnion},
    event::EventType,
    request_op::Request,
    response_op::Response,
};

type Keys = BTreeMap<Bytes, KeyValue>;

/// The expected state of the store.
pub(super) struct Model {
    snapshots: BTreeMap<i64, Keys>,
    events: Vec<Event>,
}

/// A transaction that is not yet committed.
struct Transaction<'a> {
    /// The keys as they were before the transaction. All comparisons read these keys, even in
    /// nested transactions.
    before: &'a Keys,
    keys: Keys,
    revision: i64,
    events: Vec<Event>,
}

// === impl Model ===

impl Model {
    /// Creates the model of a store that has no keys at this revision.
    pub(super) fn new(revision: i64) -> Self {
        Self {
            snapshots: BTreeMap::from([(revision, Keys::new())]),
            events: Vec::new(),
        }
    }

    pub(super) fn revision(&self) -> i64 {
        *self.snapshots.keys().next_back().unwrap()
    }

    pub(super) fn events(&self) -> &[Event] {
        &self.events
    }

    /// Returns each revision with its keys.
    pub(super) fn snapshots(&self) -> impl Iterator<Item = (i64, Vec<KeyValue>)> {
        let snapshots = self.snapshots.iter();
        snapshots.map(|(revision, keys)| (*revision, keys.values().cloned().collect()))
    }

    /// Applies all changes of a transaction, or none if it is rejected.
    pub(super) fn transact(&mut self, request: &TxnRequest) -> Result<TxnResponse, Code> {
        let before = &self.snapshots[&self.revision()];
        let mut transaction = Transaction {
            before,
            keys: before.clone(),
            revision: self.revision() + 1,
            events: Vec::new(),
        };
        let response = transaction.run(request)?;
        if !transaction.events.is_empty() {
            self.events.extend(transaction.events);
            self.snapshots
                .insert(transaction.revision, transaction.keys);
        }
        Ok(response)
    }
}

// === impl Transaction ===

impl Transaction<'_> {
    fn run(&mut self, request: &TxnRequest) -> Result<TxnResponse, Code> {
        let succeeded = request.compare.iter().all(|compare| self.holds(compare));
        let branch = if succeeded {
            &request.success
        } else {
            &request.failure
        };
        let operations = branch
            .iter()
            .filter_map(|operation| operation.request.as_ref());
        let responses = operations.map(|operation| self.operate(operation));
        Ok(TxnResponse {
            header: None,
            succeeded,
            responses: responses.collect::<Result<_, _>>()?,
        })
    }

    fn holds(&self, compare: &Compare) -> bool {
        let found = self.before.get(&compare.key);
        let kv = found.cloned().unwrap_or_default();
        let order = match compare.target_union.as_ref().unwrap() {
            TargetUnion::Value(_) if found.is_none() => return false,
            TargetUnion::Value(value) => kv.value.cmp(value),
            TargetUnion::Version(version) => kv.version.cmp(version),
            TargetUnion::CreateRevision(revision) => kv.create_revision.cmp(revision),
            TargetUnion::ModRevision(revision) => kv.mod_revision.cmp(revision),
            TargetUnion::Lease(lease) => kv.lease.cmp(lease),
        };
        matches!(
            (compare.result(), order),
            (CompareResult::Equal, Ordering::Equal)
                | (
                    CompareResult::Greater | CompareResult::NotEqual,
                    Ordering::Greater
                )
                | (
                    CompareResult::Less | CompareResult::NotEqual,
                    Ordering::Less
                )
        )
    }

    fn operate(&mut self, operation: &Request) -> Result<ResponseOp, Code> {
        let response = match operation {
            Request::RequestRange(range) => Response::ResponseRange(self.range(range)),
            Request::RequestPut(put) => Response::ResponsePut(self.put(put)?),
            Request::RequestDeleteRange(range) => {
                Response::ResponseDeleteRange(self.delete(range)?)
            }
            Request::RequestTxn(nested) => Response::ResponseTxn(self.run(nested)?),
        };
        Ok(ResponseOp {
            response: Some(response),
        })
    }

    fn select(&self, start: &[u8], end: &[u8]) -> Vec<KeyValue> {
        let selected = self.keys.values().filter(|kv| match end {
            [] => kv.key == start,
            [0] => kv.key >= start,
            _ => kv.key >= start && kv.key < end,
        });
        selected.cloned().collect()
    }

    fn range(&self, request: &RangeRequest) -> RangeResponse {
        let mut kvs = self.select(&request.key, &request.range_end);
        let count = i64::try_from(kvs.len()).unwrap();
        let more = request.limit > 0 && count > request.limit;
        if request.count_only {
            kvs.clear();
        } else if more {
            kvs.truncate(request.limit.try_into().unwrap());
        }
        if request.keys_only {
            for kv in &mut kvs {
                kv.value.clear();
            }
        }
        RangeResponse {
            header: None,
            kvs,
            more,
            count: if more { 0 } else { count },
        }
    }

    fn put(&mut self, request: &PutRequest) -> Result<PutResponse, Code> {
        if request.lease != 0 {
            return Err(Code::NotFound);
        }
        let previous = self.keys.get(&request.key);
        let kv = KeyValue {
            key: request.key.clone(),
            value: request.value.clone(),
            create_revision: previous.map_or(self.revision, |kv| kv.create_revision),
            mod_revision: self.revision,
            version: previous.map_or(0, |kv| kv.version) + 1,
            lease: 0,
        };
        self.record(EventType::Put, kv.clone())?;
        self.keys.insert(kv.key.clone(), kv);
        Ok(PutResponse::default())
    }

    fn delete(&mut self, request: &DeleteRangeRequest) -> Result<DeleteRangeResponse, Code> {
        let deleted = self.select(&request.key, &request.range_end);
        for kv in &deleted {
            let tombstone = KeyValue {
                key: kv.key.clone(),
                mod_revision: self.revision,
                ..KeyValue::default()
            };
            self.record(EventType::Delete, tombstone)?;
            self.keys.remove(&kv.key);
        }
        Ok(DeleteRangeResponse {
            header: None,
            deleted: deleted.len().try_into().unwrap(),
            prev_kvs: if request.prev_kv { deleted } else { Vec::new() },
        })
    }

    /// Records a change. A transaction may change each key only once.
    fn record(&mut self, kind: EventType, kv: KeyValue) -> Result<(), Code> {
        let mut changed = self.events.iter().filter_map(|event| event.kv.as_ref());
        if changed.any(|changed| changed.key == kv.key) {
            return Err(Code::InvalidArgument);
        }
        self.events.push(Event {
            r#type: kind.into(),
            prev_kv: self.keys.get(&kv.key).cloned(),
            kv: Some(kv),
        });
        Ok(())
    }
}
