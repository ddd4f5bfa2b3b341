//! A sidecar's response to `/v1.0/metadata` (Dapr: `pkg/api/http/metadata.go`), reduced to the
//! fields that checks use. The amount of stored text is limited, because a tenant can forge the
//! response.

use serde_json::Value;
use smol_str::SmolStr;

/// Maximum length of a pub/sub or topic name, in bytes. Subscriptions with a longer name are not
/// checked.
const MAX_NAME_LEN: usize = 255;
/// Maximum number of subscriptions that are checked per sidecar.
const MAX_SUBSCRIPTIONS: usize = 50;

#[derive(Debug)]
pub(crate) struct Metadata {
    /// Components that the sidecar should have loaded but does not list. daprd omits Components
    /// that failed to initialize.
    pub(crate) not_loaded: Box<[SmolStr]>,
    /// True if the app hosts actors or runs workflows.
    pub(crate) has_actors: bool,
    /// True if a workflow worker is connected.
    pub(crate) has_workflows: bool,
    /// Pub/sub name and topic of each subscription that the app declares in its code. daprd gives
    /// such subscriptions precedence over Subscription resources.
    pub(crate) subscriptions: Box<[(SmolStr, SmolStr)]>,
}

impl Metadata {
    pub(super) fn read<'a>(text: &str, expected: impl Iterator<Item = &'a str>) -> Option<Self> {
        let metadata: Value = serde_json::from_str(text).ok()?;
        let is_loaded =
            |name: &str| items(&metadata["components"]).any(|component| component["name"] == name);
        let not_loaded = expected.filter(|name| !is_loaded(name));
        let workers = metadata["workflows"]["connectedWorkers"].as_u64();
        metadata["id"].is_string().then(|| Self {
            not_loaded: not_loaded.map(SmolStr::from).collect(),
            has_actors: metadata["actorRuntime"]["activeActors"][0].is_object()
                || workers > Some(0),
            has_workflows: workers > Some(0),
            subscriptions: in_code(&metadata["subscriptions"]),
        })
    }
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn in_code(subscriptions: &Value) -> Box<[(SmolStr, SmolStr)]> {
    let name = |value: &Value| {
        value
            .as_str()
            .filter(|name| name.len() <= MAX_NAME_LEN)
            .map(SmolStr::from)
    };
    let own = items(subscriptions).filter(|subscription| subscription["type"] != "DECLARATIVE");
    let own = own.filter_map(|subscription| {
        name(&subscription["pubsubname"]).zip(name(&subscription["topic"]))
    });
    own.take(MAX_SUBSCRIPTIONS).collect()
}
