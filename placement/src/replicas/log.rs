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

use super::types::{History, Types};

/// The in-memory Raft log. Clones share the same log.
#[derive(Clone, Debug)]
pub(super) struct Log(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    history: History,
    vote: Option<VoteOf<Types>>,
    committed: Option<LogIdOf<Types>>,
    entries: BTreeMap<u64, EntryOf<Types>>,
    purged: Option<LogIdOf<Types>>,
}

/// A replica has committed entries that the current leader lacks.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Diverged;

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
            history: History::random(),
            vote: None,
            committed: None,
            entries,
            purged: None,
        })))
    }

    /// Returns the history to which the entries belong.
    pub(super) fn history(&self) -> History {
        self.0.lock().history
    }

    /// Returns true if the log has the entry `id`. A purged entry does not count.
    pub(super) fn contains(&self, id: &LogIdOf<Types>) -> bool {
        let state = self.0.lock();
        let entry = state.entries.get(&id.index);
        entry.is_some_and(|entry| entry.log_id() == *id)
    }

    /// Checks that this log can follow the leader with `vote`, whose log belongs to `history` and
    /// contains `ids`. A log without entries of any leader joins that history.
    ///
    /// Raft assumes that a leader has all committed entries, and never checks it. The assumption
    /// fails if the replicas that elected the leader have lost entries in a restart.
    ///
    /// # Errors
    /// Fails if the leader's log contradicts this one in a way that Raft cannot repair.
    pub(super) fn follow(
        &self,
        vote: &VoteOf<Types>,
        history: History,
        ids: impl IntoIterator<Item = LogIdOf<Types>>,
    ) -> Result<(), Diverged> {
        let mut state = self.0.lock();
        if state.vote.as_ref().is_some_and(|own| own > vote) {
            // Raft rejects the sender.
            return Ok(());
        }
        if state.last().is_none_or(|last| last.index == 0) {
            state.history = history;
        }
        if state.history != history || ids.into_iter().any(|id| state.contradicts(&id)) {
            return Err(Diverged);
        }
        Ok(())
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
        Ok(LogState {
            last_purged_log_id: state.purged.clone(),
            last_log_id: state.last(),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> Result<(), io::Error> {
        self.0.lock().vote = Some(vote.clone());
        Ok(())
    }

    async fn save_committed(&mut self, id: Option<LogIdOf<Types>>) -> Result<(), io::Error> {
        self.0.lock().committed = id;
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

// === impl State ===

impl State {
    fn last(&self) -> Option<LogIdOf<Types>> {
        let last = self.entries.values().next_back().map(RaftEntry::log_id);
        last.or_else(|| self.purged.clone())
    }

    /// Returns true if another entry than `id` is committed at its index.
    fn contradicts(&self, id: &LogIdOf<Types>) -> bool {
        // When openraft installs a snapshot, it purges the log but does not save the commit index.
        let Some(committed) = self.committed.as_ref().max(self.purged.as_ref()) else {
            return false;
        };
        if id.index > committed.index {
            return false;
        }
        match self.entries.get(&id.index) {
            Some(entry) => entry.log_id() != *id,
            None => id > committed,
        }
    }
}

#[cfg(test)]
mod tests {
    use openraft::Vote;

    use super::*;

    fn id(term: u64, index: u64) -> LogIdOf<Types> {
        LogId::new(RaftLeaderId::new(term, "a".to_owned()), index)
    }

    fn leader(term: u64) -> VoteOf<Types> {
        Vote::new_committed(term, "a".to_owned())
    }

    /// Returns a log with the entries 1 to 3 of term 2, of which the first two are committed.
    fn log() -> Log {
        let log = Log::new(BTreeSet::from(["a".to_owned()]));
        let entries = (1..=3).map(|index| (index, RaftEntry::new_blank(id(2, index))));
        let mut state = log.0.lock();
        state.entries.extend(entries);
        state.committed = Some(id(2, 2));
        state.vote = Some(leader(2));
        drop(state);
        log
    }

    #[test]
    fn an_empty_log_joins_the_history_of_the_leader() {
        let log = Log::new(BTreeSet::from(["a".to_owned()]));
        let history = History::random();
        assert_eq!(log.follow(&leader(1), history, [id(1, 5)]), Ok(()));
        assert_eq!(log.history(), history);
    }

    #[test]
    fn a_restarted_leader_that_repeats_its_term_has_diverged() {
        let followed = log().follow(&leader(2), History::random(), [id(2, 1)]);
        assert_eq!(followed, Err(Diverged));
    }

    #[test]
    fn a_leader_may_replace_only_uncommitted_entries() {
        let log = log();
        let follow = |ids| log.follow(&leader(3), log.history(), ids);
        assert_eq!(follow([id(2, 2), id(3, 3)]), Ok(()));
        assert_eq!(follow([id(2, 1), id(3, 2)]), Err(Diverged));
    }

    #[tokio::test]
    async fn a_leader_may_not_replace_purged_entries() {
        let mut log = log();
        log.purge(id(2, 2)).await.unwrap();
        let follow = |id| log.follow(&leader(3), log.history(), [id]);
        assert_eq!(follow(id(2, 1)), Ok(()));
        assert_eq!(follow(id(3, 1)), Err(Diverged));
    }

    #[tokio::test]
    async fn a_leader_may_not_replace_the_entries_of_an_installed_snapshot() {
        let mut log = log();
        log.purge(id(2, 100)).await.unwrap();
        let follow = |id| log.follow(&leader(3), log.history(), [id]);
        assert_eq!(follow(id(3, 101)), Ok(()));
        assert_eq!(follow(id(3, 70)), Err(Diverged));
    }

    #[test]
    fn a_former_leader_cannot_make_a_replica_discard_its_log() {
        let log = log();
        let history = log.history();
        assert_eq!(
            log.follow(&leader(1), History::random(), [id(1, 1)]),
            Ok(())
        );
        assert_eq!(log.history(), history);
    }
}
