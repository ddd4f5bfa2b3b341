//! Deletes the jobs of deleted namespaces.

use std::{collections::BTreeSet, pin::pin, time::Duration};

use anyhow::Result;
use futures::StreamExt;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client, ResourceExt, api::ListParams};
use tracing::Instrument;
use trilby_k8s::{Event, PodEvents, is_missing, watch_reduced};
use trilby_runtime::{Backoff, Target, chain};
use trilby_scheduler_core::name;

use crate::{events, store::Store};

/// Minimum and maximum backoff between attempts to delete a namespace's jobs.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(30)];

/// Watches the cluster's namespaces and deletes the jobs of each deleted namespace. A namespace
/// that is deleted while no scheduler is running is not detected.
pub(crate) async fn follow(
    client: Client,
    store: Store,
    synced: Target,
    pod_events: PodEvents,
) -> ! {
    let name = |namespace: Namespace| Some(namespace.name_any());
    let api = Api::all(client);
    let mut events = pin!(watch_reduced(
        api.clone(),
        "Namespace",
        ListParams::default(),
        name
    ));
    let mut known = BTreeSet::new();
    loop {
        let deleted = match events.next().await {
            Some(Event::Reset(names)) => {
                synced.ready();
                let before = std::mem::replace(&mut known, names.into_iter().collect());
                before.difference(&known).cloned().collect()
            }
            Some(Event::Apply(name)) => {
                known.insert(name);
                Vec::new()
            }
            Some(Event::Delete(name)) => {
                known.remove(&name);
                vec![name]
            }
            None => std::future::pending().await,
        };
        for namespace in deleted {
            let span = tracing::info_span!("clean_up", namespace);
            clean_up(&api, &store, &namespace, &pod_events)
                .instrument(span)
                .await;
        }
    }
}

async fn clean_up(api: &Api<Namespace>, store: &Store, namespace: &str, pod_events: &PodEvents) {
    let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
    loop {
        let exists = async {
            match api.get_metadata(namespace).await {
                Err(error) if is_missing(&error) => Ok(false),
                found => Ok(found.map(|_| true)?),
            }
        };
        match delete_jobs(store, namespace, exists)
            .await
            .map_err(|error| chain(&*error))
        {
            Ok(0) => return,
            Ok(jobs) => return events::namespace_jobs_deleted(pod_events, namespace, jobs),
            Err(error) => {
                tracing::warn!(error, "failed to delete jobs of deleted namespace");
            }
        }
        backoff.wait().await;
    }
}

/// Deletes the jobs of a namespace unless `exists` resolves to true, and returns the number of
/// deleted jobs.
///
/// This function can run long after the namespace was deleted, so a new namespace with the same
/// name may exist. The function takes a mark first, and then checks `exists`. If the
/// namespace is recreated after that check, its jobs are written after the mark and are kept.
async fn delete_jobs(
    store: &Store,
    namespace: &str,
    exists: impl Future<Output = Result<bool>>,
) -> Result<usize> {
    let mark = store.mark().await?;
    if exists.await? {
        return Ok(0);
    }
    let mut deleted = 0;
    for prefix in name::of_namespace(namespace) {
        deleted += store.delete_prefix(&prefix, Some(mark)).await?;
    }
    Ok(deleted)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use bytes::Bytes;
    use rstest::rstest;
    use serde_json::json;
    use trilby_k8s::testing::scripted_api;
    use trilby_scheduler_core::Priority;

    use super::*;
    use crate::store::with_empty_store;

    const OLD: &str = "app||staging||shop||old";
    const NEW: &str = "actorreminder||staging||cart||1||new";

    #[rstest]
    #[case::deleted(404, false)]
    #[case::created_again(200, true)]
    #[tokio::test]
    async fn jobs_are_deleted_only_if_the_namespace_is_still_absent(
        #[case] code: u16,
        #[case] survives: bool,
    ) {
        with_empty_store(async |store| {
            store
                .create(OLD, Bytes::new(), Priority::NewWork)
                .await
                .unwrap();
            let server = scripted_api(move |_, _| (code, json!({"code": code, "metadata": {}})));
            clean_up(
                &Api::all(server.client()),
                &store,
                "staging",
                &PodEvents::default(),
            )
            .await;
            assert_eq!(store.get(OLD).await.unwrap().is_some(), survives);
        })
        .await;
    }

    #[rstest]
    #[tokio::test]
    async fn a_failed_check_is_repeated_and_deletes_nothing(#[values(403, 429, 500)] code: u16) {
        with_empty_store(async |store| {
            store
                .create(OLD, Bytes::new(), Priority::NewWork)
                .await
                .unwrap();
            let has_failed = AtomicBool::new(false);
            let server = scripted_api(move |_, _| {
                let is_retry = has_failed.swap(true, Ordering::Relaxed);
                let code = if is_retry { 200 } else { code };
                (code, json!({"code": code, "metadata": {}}))
            });
            let api = Api::all(server.client());
            clean_up(&api, &store, "staging", &PodEvents::default()).await;
            assert_eq!(server.calls().len(), 2);
            assert!(store.get(OLD).await.unwrap().is_some());
        })
        .await;
    }

    #[tokio::test]
    async fn a_job_stored_after_the_namespace_was_found_absent_survives() {
        with_empty_store(async |store| {
            store
                .create(OLD, Bytes::new(), Priority::NewWork)
                .await
                .unwrap();
            let absent_then_created = async {
                store.create(NEW, Bytes::new(), Priority::NewWork).await?;
                Ok(false)
            };
            delete_jobs(&store, "staging", absent_then_created)
                .await
                .unwrap();
            assert!(store.get(OLD).await.unwrap().is_none());
            assert!(store.get(NEW).await.unwrap().is_some());
        })
        .await;
    }
}
