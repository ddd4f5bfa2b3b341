//! The bounds on the jobs in memory. A job that does not fit stays in the store until there is room.

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

/// A number of jobs and their total size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// Number of jobs.
    pub jobs: usize,
    /// Total length of the names and records, in bytes.
    pub bytes: usize,
}

/// The bounds on the jobs in memory. A bound is reached when either of its numbers is reached.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The unsent jobs of one queue.
    pub queue: Size,
    /// The unsent jobs of all queues, above which `small_queue` applies instead of `queue`.
    pub total: Size,
    /// The unsent jobs that one queue may always have, however full the other queues are.
    pub small_queue: Size,
    /// The sent jobs of one queue, for each stream that accepts them. More sidecars can therefore
    /// run more jobs at once.
    pub sent_per_stream: Size,
    /// The number of sent jobs of one queue, for each stream, from which its pages are paced.
    pub unpaced_per_stream: usize,
}

// === impl Size ===

impl Size {
    pub(crate) fn add(&mut self, bytes: usize) {
        self.jobs += 1;
        self.bytes += bytes;
    }

    pub(crate) fn remove(&mut self, bytes: usize) {
        self.jobs -= 1;
        self.bytes -= bytes;
    }

    pub(super) fn without(mut self, bytes: usize) -> Self {
        self.remove(bytes);
        self
    }

    pub(crate) fn reaches(self, limit: Self) -> bool {
        self.jobs >= limit.jobs || self.bytes >= limit.bytes
    }

    pub(super) fn half(self) -> Self {
        Self {
            jobs: self.jobs.div_ceil(2),
            bytes: self.bytes.div_ceil(2),
        }
    }

    pub(super) fn times(self, factor: usize) -> Self {
        Self {
            jobs: self.jobs.saturating_mul(factor),
            bytes: self.bytes.saturating_mul(factor),
        }
    }
}

// === impl Limits ===

impl Default for Limits {
    fn default() -> Self {
        let size = |jobs, bytes| Size { jobs, bytes };
        Self {
            queue: size(2_000, 8 * MIB),
            total: size(20_000, 32 * MIB),
            small_queue: size(100, 256 * KIB),
            sent_per_stream: size(5_000, 32 * MIB),
            unpaced_per_stream: 300,
        }
    }
}

impl Limits {
    /// Returns the size above which a queue evicts jobs, given the unsent jobs of all queues.
    pub(super) fn trim_to(&self, unsent: Size) -> Size {
        self.queue_below(self.total, unsent)
    }

    /// Returns the size up to which a queue reads jobs. It shrinks earlier than [`Self::trim_to`],
    /// so that a queue does not read the jobs that it has just evicted.
    pub(super) fn fill_to(&self, unsent: Size) -> Size {
        self.queue_below(self.total.half(), unsent)
    }

    fn queue_below(&self, total: Size, unsent: Size) -> Size {
        if unsent.reaches(total) {
            self.small_queue
        } else {
            self.queue
        }
    }
}
