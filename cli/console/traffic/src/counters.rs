//! The call counters of an app, by peer. The same type holds totals and rates.

use std::collections::BTreeMap;

use crate::metrics::{Field, Labels, classify};
use crate::{CallKind, Peer, Point, Rates};

/// The values of one peer, indexed by [`Field`].
type Values = [f64; 5];

/// The values of each peer, sorted by peer. A `BTreeMap` would take several times the memory for
/// the few peers of a typical sidecar.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counters(Vec<(Peer, Values)>);

/// Highest plausible rate of the calls between a sidecar and one peer, per second.
const MAX_RATE: f64 = 1e6;

impl Counters {
    /// Adds a sample, unless it is not about calls.
    pub(crate) fn add(&mut self, name: &str, labels: &Labels<'_>, value: f64) {
        if let Some(counter) = self.counter_mut(name, labels) {
            *counter += value;
        }
    }

    /// Returns the counter that a series adds to, or `None` if the series is not about calls.
    pub(crate) fn counter_mut(&mut self, name: &str, labels: &Labels<'_>) -> Option<&mut f64> {
        let (peer, field) = classify(name, labels)?;
        Some(&mut self.values_mut(peer)[field as usize])
    }

    fn values_mut(&mut self, peer: Peer) -> &mut Values {
        let index = self.position(&peer).unwrap_or_else(|index| {
            self.0.insert(index, (peer, Values::default()));
            index
        });
        &mut self.0[index].1
    }

    fn position(&self, peer: &Peer) -> Result<usize, usize> {
        self.0.binary_search_by(|(known, _)| known.cmp(peer))
    }

    pub(crate) fn peers(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.0.shrink_to_fit();
    }

    /// Returns the increase per second since `earlier`, or `None` if a counter has decreased.
    pub(crate) fn rates_since(&self, earlier: &Self, seconds: f64) -> Option<Self> {
        let mut rates = self.clone();
        for (peer, before) in &earlier.0 {
            let values = &mut rates.0[self.position(peer).ok()?].1;
            for (value, before) in values.iter_mut().zip(before) {
                *value -= before;
            }
        }
        for value in rates.0.iter_mut().flat_map(|(_, values)| values) {
            // Two sums of the same durations can differ by a rounding error.
            if value.is_nan() || *value <= -1e-3 {
                return None;
            }
            *value = value.max(0.0) / seconds;
        }
        Some(rates)
    }

    /// Returns true if a real sidecar could reach these rates.
    pub(crate) fn is_plausible(&self) -> bool {
        let mut all = self.0.iter().map(|(_, values)| rates(values));
        all.all(|rates| rates.calls.max(rates.timed) <= MAX_RATE && rates.millis <= MAX_RATE * 1e3)
    }

    /// Returns the rates of each peer. The unnamed app gets only the failures that no named app
    /// accounts for.
    pub(crate) fn edges(&self) -> impl Iterator<Item = (Peer, Rates)> {
        let invoked = self
            .0
            .iter()
            .filter(|(peer, _)| peer.kind == CallKind::Invoke);
        let excess = invoked.map(|(_, values)| {
            (values[Field::Failed as usize] - values[Field::FailedAtApi as usize]).max(0.0)
        });
        let accounted: f64 = excess.sum();
        self.0
            .iter()
            .cloned()
            .filter_map(move |(peer, mut values)| {
                if peer.kind == CallKind::Invoke && peer.name.is_empty() {
                    values[Field::FailedAtApi as usize] -= accounted;
                    let rest = rates(&values);
                    return (rest.calls > 0.0).then_some((peer, rest));
                }
                Some((peer, rates(&values)))
            })
    }

    /// Adds the calls of all peers to `point`.
    pub(crate) fn add_to(&self, point: &mut Point) {
        let mut kinds = BTreeMap::<CallKind, Values>::new();
        for (peer, values) in &self.0 {
            for (sum, value) in kinds.entry(peer.kind).or_default().iter_mut().zip(values) {
                *sum += value;
            }
        }
        kinds.remove(&CallKind::RunWorkflow);
        for (kind, values) in kinds {
            if kind.is_handled() {
                point.handled += rates(&values);
            } else {
                point.started += rates(&values);
            }
        }
    }
}

fn rates(values: &Values) -> Rates {
    let [succeeded, failed, failed_at_api, timed, millis] = *values;
    let failures = failed.max(failed_at_api);
    Rates {
        calls: succeeded + failures,
        failures,
        unanswered: failures - failed,
        timed,
        millis,
    }
}
