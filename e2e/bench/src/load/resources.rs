//! Load tests of the operator: listing Components, streaming their updates, and memory usage in a
//! large cluster.

mod crowd;
#[cfg(test)]
mod outlive;
mod pods;

use std::time::Duration;

use anyhow::{Context, Result};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, Patch, PatchParams},
};
use serde_json::{Value, json};
use tokio::time::Instant;
use tonic::transport::Channel;
use trilby_proto::operator::v1::{ListComponentsRequest, operator_client::OperatorClient};

use self::crowd::Crowd;
use super::callers::{Caller, drive};
use crate::{
    dialer::Dialer,
    figures::{Figure, median},
    flags::Flags,
    service::{NAMESPACE, Site},
    stage::Stage,
    usage,
};

const COMPONENTS: usize = 500;
/// Number of sidecars that list Components in a loop.
const CALLERS: usize = 16;
/// Number of sidecars that watch for Component updates.
const STREAMS: usize = 200;
/// Number of sequential updates of a single Component.
const CHANGES: usize = 20;
/// Number of Components that are updated in one burst.
const BURST: usize = 40;
/// Pause between two sequential updates.
const PAUSE: Duration = Duration::from_millis(50);

/// Runs all load tests against the operator with process ID `pid`.
pub(super) async fn run(
    pid: u32,
    stage: &Stage,
    site: &Site,
    flags: &Flags,
) -> Result<Vec<Figure>> {
    let components: Vec<_> = (0..COMPONENTS).map(|number| component(number, 0)).collect();
    stage.apply("components", &list(&components).to_string())?;
    let sidecars = Sidecars::prepare(stage, site).await?;
    let mut callers = Vec::new();
    for _ in 0..CALLERS {
        callers.push(Lister(sidecars.connect().await?));
    }
    let mut figures = drive("500 Components listed", pid, callers, flags.load()).await?;
    figures.extend(changes(pid, stage, &sidecars).await?);
    if !flags.quick {
        figures.extend(pods::run(pid, stage).await?);
    }
    Ok(figures)
}

/// Opens connections to the operator as sidecars of one app.
struct Sidecars {
    dialer: Dialer,
}

struct Lister(OperatorClient<Channel>);

// === impl Sidecars ===

impl Sidecars {
    async fn prepare(stage: &Stage, site: &Site) -> Result<Self> {
        let dialer = Dialer::for_app(stage, "shop", "dapr-operator", site.port).await?;
        Ok(Self { dialer })
    }

    async fn connect(&self) -> Result<OperatorClient<Channel>> {
        let channel = self.dialer.channel("http://operator").await;
        let client = OperatorClient::new(channel.context("failed to connect to the operator")?);
        Ok(client.max_decoding_message_size(usize::MAX))
    }
}

impl Caller for Lister {
    async fn call(&mut self) -> Result<()> {
        let namespace = NAMESPACE.to_owned();
        let request = ListComponentsRequest { namespace };
        let listed = self.0.list_components(request).await;
        let components = listed
            .context("failed to list Components")?
            .into_inner()
            .components;
        anyhow::ensure!(
            components.len() == COMPONENTS,
            "unexpected number of Components: {}",
            components.len()
        );
        Ok(())
    }
}

/// Measures how long a Component update takes to get from the API server to all sidecars.
async fn changes(pid: u32, stage: &Stage, sidecars: &Sidecars) -> Result<Vec<Figure>> {
    let mut crowd = Crowd::connect(sidecars, STREAMS).await?;
    let api = components(stage).await?;
    let mut times = Vec::new();
    let before = usage::cpu(pid)?;
    for version in 1..=CHANGES {
        let started_at = Instant::now();
        change(&api, 0, version).await?;
        crowd.wait_for_updates(1).await?;
        times.push(started_at.elapsed());
        tokio::time::sleep(PAUSE).await;
    }
    let cpu = usage::cpu(pid)?.saturating_sub(before) / u32::try_from(CHANGES)?;
    let started_at = Instant::now();
    for number in 0..BURST {
        change(&api, number, CHANGES + 1).await?;
    }
    crowd.wait_for_updates(BURST).await?;
    let burst = started_at.elapsed();
    Ok(vec![
        Figure::millis("one update, until all 200 streams have it", median(times)),
        Figure::millis("one update to 200 streams, CPU", cpu),
        Figure::millis("40 updates, until all 200 streams have them", burst),
    ])
}

async fn change(api: &Api<DynamicObject>, number: usize, version: usize) -> Result<()> {
    let patch = Patch::Merge(component(number, version));
    let name = format!("component-{number}");
    api.patch(&name, &PatchParams::default(), &patch).await?;
    Ok(())
}

async fn components(stage: &Stage) -> Result<Api<DynamicObject>> {
    let client: Client = trilby_k8s::client(Some(stage.kubeconfig())).await?;
    let resource = ApiResource {
        group: "dapr.io".into(),
        version: "v1alpha1".into(),
        api_version: "dapr.io/v1alpha1".into(),
        kind: "Component".into(),
        plural: "components".into(),
    };
    Ok(Api::namespaced_with(client, NAMESPACE, &resource))
}

/// Returns a Component of realistic size.
fn component(number: usize, version: usize) -> Value {
    let name = format!("component-{number}");
    let items = [
        ("redisHost", "redis.shop:6379".to_owned()),
        ("keyPrefix", "name".to_owned()),
        ("maxRetries", "3".to_owned()),
        ("version", version.to_string()),
    ];
    let metadata = items.map(|(name, value)| json!({"name": name, "value": value}));
    json!({"apiVersion": "dapr.io/v1alpha1", "kind": "Component",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": {"type": "state.redis", "version": "v1", "metadata": metadata}})
}

fn list(items: &[Value]) -> Value {
    json!({"apiVersion": "v1", "kind": "List", "items": items})
}
