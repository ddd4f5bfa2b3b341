//! What a sidecar says at `/v1.0/metadata` (Dapr: `pkg/api/http/metadata.go`), reduced to what checks
//! look at. A tenant may answer in its place, so little of the text is kept.

use serde_json::Value;
use smol_str::SmolStr;

/// Subscriptions beyond these bounds are not checked; the first is in bytes.
const LONGEST_NAME: usize = 255;
const MOST_SUBSCRIPTIONS: usize = 50;

#[derive(Debug)]
pub(crate) struct Metadata {
    /// Components that it should have and has not: daprd forgets what it could not start.
    pub(crate) not_loaded: Box<[SmolStr]>,
    /// Whether its app hosts actors or runs workflows.
    pub(crate) has_actors: bool,
    /// Pub/sub and topic of the app's subscriptions in code: daprd prefers them to Subscriptions.
    pub(crate) subscriptions: Box<[(SmolStr, SmolStr)]>,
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
            subscriptions: in_code(&said["subscriptions"]),
        })
    }
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn in_code(subscriptions: &Value) -> Box<[(SmolStr, SmolStr)]> {
    let name = |it: &Value| {
        it.as_str()
            .filter(|it| it.len() <= LONGEST_NAME)
            .map(SmolStr::from)
    };
    let own = items(subscriptions).filter(|it| it["type"] != "DECLARATIVE");
    let own = own.filter_map(|it| name(&it["pubsubname"]).zip(name(&it["topic"])));
    own.take(MOST_SUBSCRIPTIONS).collect()
}
