//! The in-memory Raft log of one replica.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    io,
    ops::RangeBounds,
    sync::Arc,
};

use openraft::{
    LogId, LogState, Membership, OptionalSend, RaftLogReader,
    alias::{EntryOf, LogIdOf, VoteOf},
    entry::RaftEntry,
    storage::{IOFlushed, RaftLogStorage},
    vote::RaftLeaderId,
};
use parking_lot::Mutex;

use super::types::Types;

/// The in-memory Raft log. Clones share the same log.
#[derive(Clone, Debug)]
pub(super) struct Log(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    vote: Option<VoteOf<Types>>,
    entries: BTreeMap<u64, EntryOf<Types>>,
    purged: Option<LogIdOf<Types>>,
}

// === impl Log ===

impl Log {
    /// Creates a log whose first entry lists the members of the Raft cluster. That entry is
    /// identical on all replicas.
    ///
    /// `Raft::initialize` is not used. It would write the same entry, but then start an election
    /// without a pre-vote. A restarted replica could then force the leader of the first term to
    /// step down.
    pub(super) fn new(members: BTreeSet<String>) -> Self {
        let first = LogId::new(RaftLeaderId::new(0, String::new()), 0);
        let membership = Membership::new_with_defaults(vec![members], []);
        let entries = BTreeMap::from([(0, RaftEntry::new_membership(first, membership))]);
        Self(Arc::new(Mutex::new(State {
            entries,
            ..State::default()
        })))
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<EntryOf<Types>>, io::Error> {
        let state = self.0.lock();
        Ok(state
            .entries
            .range(range)
            .map(|(_, entry)| entry.clone())
            .collect())
    }

    async fn read_vote(&mut self) -> Result<Option<VoteOf<Types>>, io::Error> {
        Ok(self.0.lock().vote.clone())
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        let state = self.0.lock();
        let last = state.entries.values().next_back().map(RaftEntry::log_id);
        Ok(LogState {
            last_purged_log_id: state.purged.clone(),
            last_log_id: last.or_else(|| state.purged.clone()),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> Result<(), io::Error> {
        self.0.lock().vote = Some(vote.clone());
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = EntryOf<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().map(|entry| (entry.index(), entry));
        self.0.lock().entries.extend(entries);
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> Result<(), io::Error> {
        let end = last.map_or(0, |last| last.index + 1);
        self.0.lock().entries.split_off(&end);
        Ok(())
    }

    async fn purge(&mut self, upto: LogIdOf<Types>) -> Result<(), io::Error> {
        let mut state = self.0.lock();
        state.entries = state.entries.split_off(&(upto.index + 1));
        state.purged = Some(upto);
        Ok(())
    }
}
