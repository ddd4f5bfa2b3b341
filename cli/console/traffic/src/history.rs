//! The recent traffic of all apps, within a fixed memory budget.

use std::collections::{BTreeMap, VecDeque};

use jiff::{SignedDuration, Timestamp};
use trilby_model::NamespacedName;

use crate::collector::{AppRound, add_edge};
use crate::{Edge, Peer, Point, Rates, Round};

/// Number of points that all apps can hold, which is about 9 MiB. Each app gets an equal share.
const POINT_BUDGET: usize = 100_000;
/// Maximum number of points of one app.
const MAX_POINTS: usize = 90;
/// Maximum age of the rounds over which the rates of edges are averaged. A single round would hide
/// peers that are called only every few seconds.
const EDGE_WINDOW: SignedDuration = SignedDuration::from_secs(25);

/// The traffic of the latest rounds.
#[derive(Debug, Default)]
pub struct History {
    /// The end times of the rounds, newest first.
    times: VecDeque<Timestamp>,
    apps: BTreeMap<NamespacedName, AppHistory>,
}

/// The traffic of one app. Both queues start with the newest round.
#[derive(Debug, Default)]
struct AppHistory {
    points: VecDeque<Point>,
    edges: VecDeque<Box<[(Peer, Rates)]>>,
    gap: Option<String>,
}

// === impl History ===

impl History {
    /// Adds a round that ended at `time`, and removes the oldest rounds that exceed the budget.
    pub fn push(&mut self, time: Timestamp, mut round: Round) {
        for name in round.0.keys() {
            self.apps.entry(name.clone()).or_default();
        }
        let length = (POINT_BUDGET / self.apps.len().max(1)).clamp(1, MAX_POINTS);
        push_front(&mut self.times, time, length);
        let is_recent = |earlier: &&Timestamp| time.duration_since(**earlier) <= EDGE_WINDOW;
        let window = self.times.iter().take_while(is_recent).count();
        self.apps.retain(|name, app| {
            let AppRound { point, edges, gap } = round.0.remove(name).unwrap_or_default();
            push_front(&mut app.points, point, length);
            push_front(&mut app.edges, edges.into(), window);
            app.gap = gap;
            app.points.iter().any(|point| *point != Point::default())
        });
    }

    /// Returns the totals of the selected apps for each round, oldest first.
    pub fn points(&self, is_selected: impl Fn(&NamespacedName) -> bool) -> Vec<(Timestamp, Point)> {
        let times = self.times.iter();
        let mut totals: Vec<_> = times.map(|time| (*time, Point::default())).collect();
        for (_, app) in self.apps.iter().filter(|(name, _)| is_selected(name)) {
            for ((_, total), point) in totals.iter_mut().zip(&app.points) {
                *total += *point;
            }
        }
        totals.reverse();
        totals
    }

    /// Returns the totals of one app in the latest round.
    pub fn latest(&self, name: &NamespacedName) -> Option<Point> {
        self.apps.get(name)?.points.front().copied()
    }

    /// Returns the current edges of the selected apps.
    pub fn edges(&self, is_selected: impl Fn(&NamespacedName) -> bool) -> Vec<Edge> {
        let selected = self.apps.keys().filter(|name| is_selected(name));
        selected
            .flat_map(|name| self.edges_of(name.clone()))
            .collect()
    }

    /// Returns the current edges of one app. An app without a usable sidecar has no edges.
    pub fn edges_of(&self, name: NamespacedName) -> impl Iterator<Item = Edge> {
        let edges = self.apps.get(&name).map(AppHistory::average_edges);
        edges.into_iter().flatten().map(move |(peer, rates)| Edge {
            app: name.clone(),
            peer,
            rates,
        })
    }

    /// Returns the apps whose latest rates omit a sidecar, and the cause for each app.
    pub fn gaps(&self) -> impl Iterator<Item = (&NamespacedName, &str)> {
        let apps = self.apps.iter();
        apps.filter_map(|(name, app)| Some((name, app.gap.as_deref()?)))
    }
}

// === impl AppHistory ===

impl AppHistory {
    /// Averages the edges of the recent rounds. The average stops at a round that covers other
    /// sidecars than the newest round does.
    fn average_edges(&self) -> Vec<(Peer, Rates)> {
        let missing = self.points.front().map(|newest| newest.missing);
        let rounds = self.points.iter().zip(&self.edges);
        let rounds =
            rounds.take_while(|(point, _)| point.has_data && Some(point.missing) == missing);
        let mut sums = Vec::new();
        let mut count = 0.0;
        for (_, edges) in rounds {
            count += 1.0;
            for edge in edges {
                add_edge(&mut sums, edge.clone());
            }
        }
        for (_, rates) in &mut sums {
            *rates = rates.divided_by(count);
        }
        sums
    }
}

/// Adds `item` to the front, and limits both the length and the capacity of `queue` to `length`.
fn push_front<T>(queue: &mut VecDeque<T>, item: T, length: usize) {
    queue.truncate(length.saturating_sub(1));
    queue.shrink_to(length);
    queue.reserve_exact(1);
    queue.push_front(item);
}
