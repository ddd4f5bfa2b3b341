//! Schedules the repair of fields that a service maintains in objects that other clients also
//! write.

use std::{fmt, fmt::Debug, time::Duration};

use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use kube::{
    Api, Resource,
    api::{ListParams, PartialObjectMeta},
};
use tokio::time::{Instant, sleep_until};

use crate::watch;

/// Minimum time between two repairs. The changes within this time share one repair.
const MIN_INTERVAL: Duration = Duration::from_millis(200);
/// Time between two repairs after the burst is used up.
const SUSTAINED_INTERVAL: Duration = Duration::from_secs(5);
/// Time for which the sustained rate may be used in advance. It allows a burst of 20 repairs.
const BURST: Duration = Duration::from_secs(100);

/// Watches objects by name, and reports when their fields are due for a repair.
///
/// Every change causes a repair, including the caller's own writes. A repair must therefore leave
/// an intact object unchanged. Repairs are rate limited, so that two writers that disagree cannot
/// flood the API server.
pub struct Repairs {
    changes: BoxStream<'static, ()>,
    is_requested: bool,
    not_before: Instant,
    /// The time at which the full burst is available again.
    refilled_at: Instant,
}

// === impl Repairs ===

impl Repairs {
    /// Watches the object `name`. RBAC may restrict `list` and `watch` to that name.
    pub fn of<K>(api: Api<PartialObjectMeta<K>>, name: &str) -> Self
    where
        K: Resource<DynamicType = ()> + Clone + Debug + Send + 'static,
    {
        let params = ListParams::default().fields(&format!("metadata.name={name}"));
        Self {
            changes: watch(api, params).map(drop).boxed(),
            is_requested: false,
            not_before: Instant::now(),
            refilled_at: Instant::now(),
        }
    }

    /// Also watches the objects of `other`, for a repair that covers several objects.
    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.changes = stream::select(self.changes, other.changes).boxed();
        self
    }

    /// Requests a repair although no object has changed.
    pub(crate) const fn request(&mut self) {
        self.is_requested = true;
    }

    /// Waits until a repair is needed and the rate limit allows it. This method is cancel safe.
    pub async fn due(&mut self) {
        loop {
            tokio::select! {
                // The stream never ends.
                _ = self.changes.next() => self.request(),
                () = sleep_until(self.not_before), if self.is_requested => break,
            }
        }
        let now = Instant::now();
        self.is_requested = false;
        self.refilled_at = self.refilled_at.max(now) + SUSTAINED_INTERVAL;
        let overdrawn = (self.refilled_at - now).saturating_sub(BURST);
        self.not_before = now + overdrawn.max(MIN_INTERVAL);
    }
}

impl Debug for Repairs {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Repairs").finish_non_exhaustive()
    }
}
