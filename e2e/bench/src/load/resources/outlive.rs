//! Tests that sidecars receive all Component updates, even if the operator is killed while sending
//! the updates.

use std::{collections::HashSet, path::Path, time::Duration};

use anyhow::{Context, Result};
use futures::future::join_all;
use serde_json::Value;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use trilby_proto::operator::v1::{ComponentUpdateRequest, ListComponentsRequest};

use super::{Sidecars, change, component, components, list};
use crate::{
    service::{Implementation, NAMESPACE, Service},
    stage::Stage,
    usage,
};

const SIDECARS: usize = 2_000;
/// Number of Components. Each one is updated once.
const CHANGES: usize = 40;
/// Delay before a sidecar reconnects.
const RECONNECT_DELAY: Duration = Duration::from_millis(200);
/// Timeout for the whole test. The test takes 90 s on a busy two-core host (load average 20).
const TEST_TIMEOUT: Duration = Duration::from_mins(4);

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn sidecars_receive_all_updates_when_operator_is_killed() {
    trilby_identity::install_crypto_provider();
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let stage = Stage::start(&workspace, &[Implementation::Trilby])
        .await
        .unwrap();
    let unchanged: Vec<_> = (0..CHANGES).map(|number| component(number, 0)).collect();
    let unchanged = list(&unchanged).to_string();
    stage.apply("components", &unchanged).unwrap();
    let (launch, site) = stage
        .launch(Service::Operator, Implementation::Trilby)
        .unwrap();
    let (operator, _) = launch.start_healthy(site.healthz).await.unwrap();
    let sidecars = Sidecars::prepare(&stage, &site).await.unwrap();
    let (watching, mut count) = watch::channel(0);
    let crowd = join_all((0..SIDECARS).map(|_| run_sidecar(&sidecars, &watching)));
    let scenario = async {
        count.wait_for(|count| *count >= SIDECARS).await.unwrap();
        let api = components(&stage).await.unwrap();
        for number in 0..CHANGES / 2 {
            change(&api, number, 1).await.unwrap();
        }
        drop(operator);
        for number in CHANGES / 2..CHANGES {
            change(&api, number, 1).await.unwrap();
        }
        (Instant::now(), launch.start_healthy(site.healthz).await)
    };
    let result = timeout(TEST_TIMEOUT, async { tokio::join!(crowd, scenario) }).await;
    let (attempts, (restarted, new_operator)) =
        result.expect("every sidecar should receive every update in time");
    assert!(attempts.iter().all(|count| *count > 1), "{attempts:?}");
    let memory = usage::memory(new_operator.unwrap().0.pid()).unwrap();
    let elapsed = restarted.elapsed();
    println!("{SIDECARS} sidecars received all updates {elapsed:?} after the kill; {memory:?}");
}

/// Runs one sidecar, reconnecting until it has seen every update. Returns the number of connection
/// attempts.
async fn run_sidecar(sidecars: &Sidecars, watching: &watch::Sender<usize>) -> u32 {
    let mut changed = HashSet::new();
    let mut attempts = 1;
    while run_connection(sidecars, watching, &mut changed)
        .await
        .is_err()
    {
        attempts += 1;
        sleep(RECONNECT_DELAY).await;
    }
    attempts
}

/// Receives Component updates over one connection to the operator. Like daprd, this function starts
/// watching Components before it lists them, so that no update is missed.
async fn run_connection(
    sidecars: &Sidecars,
    watching: &watch::Sender<usize>,
    changed: &mut HashSet<String>,
) -> Result<()> {
    let mut client = sidecars.connect().await?;
    let namespace = || NAMESPACE.to_owned();
    let request = ComponentUpdateRequest {
        namespace: namespace(),
    };
    let mut events = client.component_update(request).await?.into_inner();
    let request = ListComponentsRequest {
        namespace: namespace(),
    };
    let listed = client
        .list_components(request)
        .await?
        .into_inner()
        .components;
    changed.extend(
        listed
            .iter()
            .filter_map(|component| name_if_updated(component)),
    );
    watching.send_modify(|count| *count += 1);
    while changed.len() < CHANGES {
        let event = events
            .message()
            .await?
            .context("the update stream was closed")?;
        changed.extend(name_if_updated(&event.component));
    }
    Ok(())
}

/// Returns the name of the Component in `encoded`, or `None` if the test has not updated that
/// Component yet.
fn name_if_updated(encoded: &[u8]) -> Option<String> {
    let object: Value = serde_json::from_slice(encoded).ok()?;
    let mut items = object["spec"]["metadata"].as_array()?.iter();
    let version = items.find(|item| item["name"] == "version")?;
    let name = object["metadata"]["name"].as_str()?;
    (version["value"] == "1").then(|| name.to_owned())
}
