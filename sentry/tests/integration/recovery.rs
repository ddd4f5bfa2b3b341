//! Tests that the CA survives tools that replace or restore the chart's objects.

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;
use trilby_config::GoDuration;
use trilby_sentry::{metrics::Metrics, server_cert::ServerCert, store::Changes};
use trilby_sentry_core::{Validity, generate};

use crate::cluster::{Cluster, anchors, profile, supplied};

const SECRET: &str = "/api/v1/namespaces/dapr-system/secrets/dapr-trust-bundle";
/// One second of simulated time.
const SECOND: Duration = Duration::from_secs(1);

/// Starts the task of a replica that keeps the CA in sync with the store.
async fn start_replica(cluster: &Cluster) {
    let authority = Arc::new(cluster.open().await.unwrap());
    let profile = profile("dapr-system");
    let own = generate::sentry(&profile.trust_domain, &profile.namespace);
    let validity = Validity {
        ttl: GoDuration::from_secs(3600),
        skew: profile.skew,
    };
    let cert = ServerCert::new(authority, own, validity, Metrics::default(), None).unwrap();
    tokio::spawn(cert.run(Changes::in_cluster(&cluster.client, "dapr-system")));
}

#[tokio::test(start_paused = true)]
async fn running_replicas_repair_each_replacement_and_then_stop_writing() {
    trilby_identity::install_crypto_provider();
    let cluster = Cluster::new(None);
    for _ in 0..3 {
        start_replica(&cluster).await;
    }
    let data = cluster.secret()["data"].take();
    let published = cluster.published();
    for _ in 0..5 {
        cluster.empty_both();
        sleep(SECOND).await;
        for key in ["issuer.key", "trilby-rotation.json"] {
            assert_eq!(cluster.secret()["data"][key], data[key]);
        }
        assert_eq!(cluster.published(), published);
    }
    let writes = cluster.writes().len();
    sleep(300 * SECOND).await;
    assert_eq!(cluster.writes().len(), writes);
}

#[tokio::test(start_paused = true)]
async fn a_deleted_secret_is_recreated_only_after_a_client_had_time_to_create_it() {
    trilby_identity::install_crypto_provider();
    let cluster = Cluster::new(None);
    start_replica(&cluster).await;
    // The periodic reconciliation at 60 seconds must not recreate the Secret either.
    sleep(50 * SECOND).await;
    for _ in 0..2 {
        let parts = cluster.parts();
        cluster.delete_both();
        sleep(25 * SECOND).await;
        assert_eq!(cluster.server.get(SECRET), None);
        sleep(70 * SECOND).await;
        assert_eq!(cluster.parts().issuer_key, parts.issuer_key);
    }
}

#[tokio::test]
async fn a_compromised_ca_does_not_come_back_after_its_replacement() {
    let cluster = Cluster::new(None);
    let authority = cluster.open().await.unwrap();
    let new = supplied(0);
    cluster.replace(Some(&new));
    cluster.annotate("trilby.dev/forget-roots", "true");
    assert!(authority.reload().await.unwrap());
    assert_eq!(cluster.published().as_bytes(), new.anchors);
    cluster.empty_both();
    authority.reload().await.unwrap();
    assert_eq!(cluster.published().as_bytes(), new.anchors);
}

/// Checks a restore that starts sentry before it creates the Secret. Backup tools skip objects
/// that exist, so sentry must not create the Secret.
#[tokio::test]
async fn waits_for_a_restore_to_create_the_secret() {
    let cluster = Cluster::new(None);
    cluster.delete_both();
    let error = cluster.open().await.err().unwrap().to_string();
    assert!(error.contains("does not exist"), "{error}");
    assert!(cluster.writes().is_empty());
    let backup = supplied(0);
    cluster.replace(Some(&backup));
    assert_eq!(anchors(&cluster.open().await.unwrap()), backup.anchors);
}

/// Checks the moment in a rotation between one replica's writes to the Secret and the `ConfigMap`.
#[tokio::test]
async fn a_rotation_by_another_replica_is_not_reported_as_a_repair() {
    let cluster = Cluster::new(None);
    let rotating = cluster.open().await.unwrap();
    let watching = cluster.open().await.unwrap();
    let published = cluster.published();
    cluster.annotate("trilby.dev/rotate", "once");
    rotating.rotate(None).await.unwrap();
    cluster.publish(&published);
    assert!(watching.reload().await.unwrap());
    assert!(!cluster.reasons().contains("TrustBundleRepaired"));
}
