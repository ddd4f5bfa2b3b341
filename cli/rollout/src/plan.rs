//! `trilby rollout plan`: runs the controller's planning on a snapshot of the cluster.

use anyhow::{Context, Result};
use futures::{TryStreamExt, future::join_all};
use jiff::SignedDuration;
use kube::{Api, Client, api::ListParams};
use trilby_crds::sidecar_rollout::SidecarRollout;
use trilby_k8s::{Object, list};
use trilby_rollouts_core::{Cluster, Item, Plan, Settings, Source};

use crate::{flags::Flags, text};

/// The chart's default, which applies if rollouts are not enabled yet.
const DEFAULT_WINDOW: &str = "always";

pub(crate) async fn show(
    client: &Client,
    flags: &Flags,
    rollout: Option<SidecarRollout>,
    image: Option<&str>,
) -> Result<u8> {
    let status = rollout.and_then(|rollout| rollout.status);
    let current = status
        .as_ref()
        .map(|status| status.image.as_str())
        .filter(|image| !image.is_empty());
    let image = image
        .or(current)
        .context("sidecar rollouts are not enabled; name an image with --image")?;
    let settings = Settings {
        namespace: flags.namespace.clone(),
        control_plane_revision: status
            .as_ref()
            .and_then(|status| status.control_plane_revision.clone()),
        image: Some(image.to_owned()),
        previous_image: None,
        default_window: status
            .as_ref()
            .map_or(DEFAULT_WINDOW, |status| &status.default_window)
            .parse()?,
        max_concurrent_restarts: None,
        soak_time: SignedDuration::ZERO,
        progress_deadline: SignedDuration::ZERO,
    };
    let plan = Plan::new(
        &read(client, &flags.namespace).await?,
        &settings,
        status.as_ref().map_or("", |status| &status.last_namespace),
        trilby_runtime::now(),
    );
    flags.output.print(&plan, &text::plan(image, &plan))
}

async fn read(client: &Client, namespace: &str) -> Result<Cluster> {
    let lists = join_all(Source::ALL.map(|source| items(client, namespace, source))).await;
    let mut cluster = Cluster::default();
    for (source, items) in Source::ALL.into_iter().zip(lists) {
        cluster.reset(source, items?);
    }
    Ok(cluster)
}

async fn items(client: &Client, namespace: &str, source: Source) -> Result<Vec<Item>> {
    let resource = source.resource_type();
    let api: Api<Object> = match source.object_name() {
        Some(_) => Api::namespaced_with(client.clone(), namespace, &resource.into()),
        None => Api::all_with(client.clone(), &resource.into()),
    };
    let (field_selector, label_selector) = source.selectors();
    let params = ListParams {
        field_selector,
        label_selector,
        ..ListParams::default()
    };
    let items = list(api, params).map_ok(|object| Item::read(source, &object.content));
    let items: Result<_, _> = items.try_collect().await;
    items.with_context(|| format!("failed to list {}", resource.plural))
}
