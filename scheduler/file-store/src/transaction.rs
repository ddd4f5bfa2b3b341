//! Applies transactions to the keys, following the rules in etcd's `apply.go`.

use std::collections::{BTreeMap, HashSet, VecDeque};

use bytes::Bytes;
use parking_lot::Mutex;
use redb::{Table, TableDefinition, WriteTransaction};
use trilby_proto::etcd::{
    Compare, DeleteRangeRequest, DeleteRangeResponse, Event, KeyValue, PutRequest, PutResponse,
    RangeRequest, RangeResponse, ResponseOp, TxnRequest, TxnResponse,
    compare::{CompareResult, TargetUnion},
    event::EventType,
    request_op::Request,
    response_op::Response,
};

use crate::{
    error::Error,
    header::header,
    history::History,
    keys::{self, KEYS, Record},
    leases::Leases,
};

/// Table that maps each lease to the keys that were attached to it. An entry is stale if its key
/// was later written again without that lease.
pub(crate) const LEASED: TableDefinition<(i64, &[u8]), ()> = TableDefinition::new("leased");

/// A request for the writer thread.
#[derive(Debug)]
pub(crate) enum Work {
    Transact(TxnRequest),
    /// Deletes the keys of a lease.
    Revoke(i64),
}

/// A group of etcd transactions that are applied in one redb write transaction.
pub(crate) struct Transactions<'t> {
    keys: Table<'t, &'static [u8], Record>,
    leased: Table<'t, (i64, &'static [u8]), ()>,
    leases: &'t Mutex<Leases>,
    history: &'t Mutex<History>,
    /// The revision of the latest change.
    pub(crate) revision: i64,
    /// The change in the size of all keys, in bytes.
    pub(crate) growth: i64,
    /// The keys that the current etcd transaction has written.
    written: HashSet<Bytes>,
}

// === impl Transactions ===

impl<'t> Transactions<'t> {
    pub(crate) fn new(
        writing: &'t WriteTransaction,
        leases: &'t Mutex<Leases>,
        history: &'t Mutex<History>,
        revision: i64,
    ) -> Result<Self, redb::Error> {
        Ok(Self {
            keys: writing.open_table(KEYS)?,
            leased: writing.open_table(LEASED)?,
            leases,
            history,
            revision,
            growth: 0,
            written: HashSet::new(),
        })
    }

    /// Applies one request. All of its changes get the same revision.
    ///
    /// # Errors
    /// Fails if the request is rejected or the file cannot be accessed. The request may be
    /// partially applied, so the caller must not commit the redb transaction.
    pub(crate) fn apply(&mut self, work: &Work) -> Result<TxnResponse, Error> {
        let response = match work {
            Work::Transact(request) => {
                let mut branches = VecDeque::new();
                self.decide(request, &mut branches)?;
                self.run(request, &mut branches)?
            }
            Work::Revoke(lease) => self.revoke(*lease)?,
        };
        if !self.written.is_empty() {
            self.revision += 1;
            self.written.clear();
        }
        Ok(TxnResponse {
            header: Some(header(self.revision)),
            ..response
        })
    }

    /// Deletes the keys that are attached to a lease.
    fn revoke(&mut self, lease: i64) -> Result<TxnResponse, Error> {
        let all = (lease, &b""[..])..(lease.saturating_add(1), &b""[..]);
        let mut keys = Vec::new();
        self.leased.retain_in(all, |(_, key), ()| {
            keys.push(Bytes::copy_from_slice(key));
            false
        })?;
        for key in keys {
            let found = keys::get(&self.keys, &key)?;
            if let Some(found) = found.filter(|found| found.lease == lease) {
                self.remove(found)?;
            }
        }
        Ok(TxnResponse::default())
    }

    /// Evaluates the comparisons of a transaction and its nested transactions, and appends the
    /// results to `branches`. All comparisons are evaluated before any change is applied.
    fn decide(&self, request: &TxnRequest, branches: &mut VecDeque<bool>) -> Result<(), Error> {
        let mut succeeded = true;
        for compare in &request.compare {
            succeeded = succeeded && holds(compare, keys::get(&self.keys, &compare.key)?);
        }
        branches.push_back(succeeded);
        for operation in operations(request, succeeded) {
            if let Request::RequestTxn(nested) = operation {
                self.decide(nested, branches)?;
            }
        }
        Ok(())
    }

    fn run(
        &mut self,
        request: &TxnRequest,
        branches: &mut VecDeque<bool>,
    ) -> Result<TxnResponse, Error> {
        let succeeded = branches.pop_front() == Some(true);
        let responses =
            operations(request, succeeded).map(|operation| self.operate(operation, branches));
        Ok(TxnResponse {
            header: None,
            succeeded,
            responses: responses.collect::<Result<_, _>>()?,
        })
    }

    fn operate(
        &mut self,
        operation: &Request,
        branches: &mut VecDeque<bool>,
    ) -> Result<ResponseOp, Error> {
        let response = match operation {
            Request::RequestRange(range) => Response::ResponseRange(self.range(range)?),
            Request::RequestPut(put) => Response::ResponsePut(self.put(put)?),
            Request::RequestDeleteRange(delete) => {
                Response::ResponseDeleteRange(self.delete(delete)?)
            }
            Request::RequestTxn(nested) => Response::ResponseTxn(self.run(nested, branches)?),
        };
        let response = Some(response);
        Ok(ResponseOp { response })
    }

    fn range(&self, range: &RangeRequest) -> Result<RangeResponse, Error> {
        if range.revision > 0 {
            return Err(Error::Unsupported("reading old revisions in a transaction"));
        }
        keys::range(&self.keys, range, BTreeMap::new())
    }

    fn put(&mut self, put: &PutRequest) -> Result<PutResponse, Error> {
        if put.lease != 0 {
            if !self.leases.lock().contains(put.lease) {
                return Err(Error::LeaseNotFound);
            }
            self.leased.insert((put.lease, &*put.key), ())?;
        }
        let revision = self.revision + 1;
        let previous = keys::get(&self.keys, &put.key)?;
        let kv = KeyValue {
            key: put.key.clone(),
            create_revision: previous
                .as_ref()
                .map_or(revision, |old| old.create_revision),
            mod_revision: revision,
            version: previous.as_ref().map_or(1, |old| old.version + 1),
            value: put.value.clone(),
            lease: put.lease,
        };
        let record = (
            kv.create_revision,
            revision,
            kv.version,
            kv.lease,
            &*kv.value,
        );
        self.keys.insert(&*kv.key, record)?;
        self.changed(EventType::Put, kv, previous)?;
        Ok(PutResponse { header: None })
    }

    fn delete(&mut self, delete: &DeleteRangeRequest) -> Result<DeleteRangeResponse, Error> {
        let range = RangeRequest {
            key: delete.key.clone(),
            range_end: delete.range_end.clone(),
            keys_only: true,
            ..RangeRequest::default()
        };
        let found = keys::range(&self.keys, &range, BTreeMap::new())?;
        let mut prev_kvs = Vec::new();
        for KeyValue { key, .. } in found.kvs {
            let Some(previous) = keys::get(&self.keys, &key)? else {
                continue;
            };
            if delete.prev_kv {
                prev_kvs.push(previous.clone());
            }
            self.remove(previous)?;
        }
        Ok(DeleteRangeResponse {
            header: None,
            deleted: found.count,
            prev_kvs,
        })
    }

    fn remove(&mut self, previous: KeyValue) -> Result<(), Error> {
        self.keys.remove(&*previous.key)?;
        let deleted = KeyValue {
            key: previous.key.clone(),
            mod_revision: self.revision + 1,
            ..KeyValue::default()
        };
        self.changed(EventType::Delete, deleted, Some(previous))
    }

    /// Records a change in the history. Fails if the transaction has already written the key,
    /// because a key has only one value per revision.
    fn changed(
        &mut self,
        kind: EventType,
        kv: KeyValue,
        previous: Option<KeyValue>,
    ) -> Result<(), Error> {
        if !self.written.insert(kv.key.clone()) {
            return Err(Error::DuplicateKey);
        }
        let size = |kv: &KeyValue| keys::size(&kv.key, &kv.value);
        let added = if kind == EventType::Put { size(&kv) } else { 0 };
        self.growth += added - previous.as_ref().map_or(0, size);
        self.history.lock().push(Event {
            r#type: kind.into(),
            kv: Some(kv),
            prev_kv: previous,
        });
        Ok(())
    }
}

fn operations(request: &TxnRequest, succeeded: bool) -> impl Iterator<Item = &Request> {
    let taken = if succeeded {
        &request.success
    } else {
        &request.failure
    };
    taken
        .iter()
        .filter_map(|operation| operation.request.as_ref())
}

fn holds(compare: &Compare, found: Option<KeyValue>) -> bool {
    let exists = found.is_some();
    let found = found.unwrap_or_default();
    let order = match &compare.target_union {
        Some(TargetUnion::Version(version)) => found.version.cmp(version),
        Some(TargetUnion::CreateRevision(revision)) => found.create_revision.cmp(revision),
        Some(TargetUnion::ModRevision(revision)) => found.mod_revision.cmp(revision),
        Some(TargetUnion::Lease(lease)) => found.lease.cmp(lease),
        Some(TargetUnion::Value(value)) if exists => found.value.cmp(value),
        // A missing key has no value, not even an empty one.
        Some(TargetUnion::Value(_)) | None => return false,
    };
    match compare.result() {
        CompareResult::Equal => order.is_eq(),
        CompareResult::Greater => order.is_gt(),
        CompareResult::Less => order.is_lt(),
        CompareResult::NotEqual => order.is_ne(),
    }
}
