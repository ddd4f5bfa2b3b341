//! What a sidecar says at `/v1.0/metadata` (Dapr: `pkg/api/http/metadata.go`), reduced to what checks
//! look at. A tenant may answer in its place, so little of the text is kept.

use std::collections::BTreeSet;

use serde_json::Value;
use smol_str::SmolStr;

/// Characters of a topic that are kept.
const TOPIC: usize = 100;

#[derive(Debug)]
pub(crate) struct Metadata {
    /// Components that it should have and has not: daprd forgets what it could not start.
    pub(crate) not_loaded: Box<[SmolStr]>,
    /// Whether its app hosts actors or runs workflows.
    pub(crate) has_actors: bool,
    /// A topic to which the app subscribes in two ways.
    pub(crate) subscribed_twice: Option<Box<str>>,
}

impl Metadata {
    pub(super) fn read<'a>(text: &str, expected: impl Iterator<Item = &'a str>) -> Option<Self> {
        let said: Value = serde_json::from_str(text).ok()?;
        let is_loaded = |name: &str| items(&said["components"]).any(|it| it["name"] == name);
        let not_loaded = expected.filter(|it| !is_loaded(it));
        let workers = said["workflows"]["connectedWorkers"].as_u64();
        said["id"].is_string().then(|| Self {
            not_loaded: not_loaded.map(SmolStr::from).collect(),
            has_actors: said["actorRuntime"]["activeActors"][0].is_object() || workers > Some(0),
            subscribed_twice: subscribed_twice(&said["subscriptions"]),
        })
    }
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn subscribed_twice(subscriptions: &Value) -> Option<Box<str>> {
    let mut seen = BTreeSet::new();
    let topics = items(subscriptions);
    let mut topics = topics.filter_map(|it| it["pubsubname"].as_str().zip(it["topic"].as_str()));
    let (_, topic) = topics.find(|it| !seen.insert(*it))?;
    Some(topic.chars().take(TOPIC).collect())
}
