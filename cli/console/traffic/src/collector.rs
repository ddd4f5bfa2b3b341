//! Turns successive readings of each sidecar into the rates of each app.

use std::collections::{BTreeMap, HashMap};
use std::mem;

use jiff::{SignedDuration, Timestamp};
use smol_str::{SmolStr, format_smolstr};
use trilby_model::NamespacedName;

use crate::reading::Reading;
use crate::{Peer, Point, Rates};

/// Number of peers that the readings of all sidecars can hold. Each sidecar gets an equal share.
const PEER_BUDGET: usize = 300_000;
/// Maximum number of peers of one sidecar. An app can have twice as many.
const MAX_PEERS: usize = 200;
/// Number of slow sidecars that get another attempt in each round.
const RETRIES_PER_ROUND: usize = 4;
const SLOW: &str = "the sidecar responded too slowly";
/// Maximum duration of a scrape. The time of a slower reading is too uncertain for a rate.
pub const MAX_SCRAPE_DURATION: SignedDuration = SignedDuration::from_secs(2);

/// The outcome of a request for a sidecar's metrics.
#[derive(Debug)]
pub struct Scrape {
    /// The app that the sidecar's pod belongs to.
    pub app: NamespacedName,
    /// The name of the pod.
    pub pod: String,
    /// The time at which the request was sent.
    pub sent: Timestamp,
    /// The time at which the request ended.
    pub ended: Timestamp,
    /// The metrics in the Prometheus text format, or an error message.
    pub text: Result<String, String>,
}

/// Keeps the latest reading of each sidecar, and collects the rates of the current round.
#[derive(Debug, Default)]
pub struct Collector {
    /// The readings of the previous round that have no successor yet, by namespace and pod.
    previous: HashMap<SmolStr, Reading>,
    current: HashMap<SmolStr, Reading>,
    round: Round,
    /// The sidecars that were too slow, with the time of their last attempt.
    slow: HashMap<SmolStr, Timestamp>,
}

/// The rates of all apps from one scrape of each sidecar.
#[derive(Debug, Default)]
pub struct Round(pub(crate) BTreeMap<NamespacedName, AppRound>);

#[derive(Debug, Default)]
pub(crate) struct AppRound {
    pub(crate) point: Point,
    pub(crate) edges: Vec<(Peer, Rates)>,
    /// The reason why one of the app's sidecars is missing from the rates.
    pub(crate) gap: Option<String>,
}

// === impl Collector ===

impl Collector {
    /// Returns true if the sidecar in `pod` is to be scraped in the current round. Otherwise, records
    /// a gap. Slow sidecars take turns, so that they cannot delay the rates of all others.
    pub fn is_due(&mut self, app: &NamespacedName, pod: &str) -> bool {
        let is_slow = self.slow.contains_key(&key(app, pod));
        if is_slow {
            self.round
                .0
                .entry(app.clone())
                .or_default()
                .omit(SLOW.to_owned());
        }
        !is_slow
    }

    /// Adds a scrape to the current round, which covers `sidecars` sidecars.
    pub fn record(&mut self, scrape: Scrape, sidecars: usize) {
        let key = key(&scrape.app, &scrape.pod);
        if scrape.ended.duration_since(scrape.sent) >= MAX_SCRAPE_DURATION {
            self.slow.insert(key.clone(), scrape.sent);
        }
        let earlier = self.previous.remove(&key);
        let max_peers = (PEER_BUDGET / sidecars.max(1)).min(MAX_PEERS);
        let rates = read(&scrape, max_peers).and_then(|reading| {
            let rates = earlier.map(|earlier| reading.since(&earlier));
            self.current.insert(key, reading);
            rates.unwrap_or_else(|| Err("a rate needs two readings of the sidecar".to_owned()))
        });
        let app = self.round.0.entry(scrape.app).or_default();
        match rates {
            Ok(_) if app.edges.len() > MAX_PEERS => {
                app.omit(format!("the metrics name more than {MAX_PEERS} peers"));
            }
            Ok((point, rates)) => {
                app.point += point;
                rates
                    .edges()
                    .for_each(|edge| add_edge(&mut app.edges, edge));
            }
            Err(cause) => app.omit(cause),
        }
    }

    /// Ends the current round, and forgets the sidecars that it did not cover.
    pub fn finish(&mut self) -> Round {
        let mut slow: Vec<_> = self.slow.drain().map(|(key, time)| (time, key)).collect();
        slow.sort();
        let waiting = slow.into_iter().skip(RETRIES_PER_ROUND);
        self.slow = waiting.map(|(time, key)| (key, time)).collect();
        self.previous = mem::take(&mut self.current);
        mem::take(&mut self.round)
    }
}

// === impl AppRound ===

impl AppRound {
    fn omit(&mut self, cause: String) {
        self.point.missing += 1;
        self.gap = Some(cause);
    }
}

fn key(app: &NamespacedName, pod: &str) -> SmolStr {
    format_smolstr!("{}/{pod}", app.namespace)
}

fn read(scrape: &Scrape, max_peers: usize) -> Result<Reading, String> {
    let text = scrape.text.as_ref()?;
    let duration = scrape.ended.duration_since(scrape.sent);
    if duration > MAX_SCRAPE_DURATION {
        return Err(SLOW.to_owned());
    }
    Reading::parse(text, scrape.sent + duration / 2, max_peers)
}

/// Adds rates to `edges`, which is sorted by peer.
pub(crate) fn add_edge(edges: &mut Vec<(Peer, Rates)>, (peer, rates): (Peer, Rates)) {
    match edges.binary_search_by(|(known, _)| known.cmp(&peer)) {
        Ok(index) => edges[index].1 += rates,
        Err(index) => edges.insert(index, (peer, rates)),
    }
}
