//! The service that takes scheduled backups: `scheduler backups`.
//!
//! It runs in a pod of its own, so that its volume does not share the fate of a scheduler replica.

mod flags;
mod metrics;
mod schedule;

use std::{env, ffi::OsString, process::ExitCode};

use anyhow::{Context, Result};
use tonic::service::Routes;
use trilby_identity::{KeyKind, Provider, Request, TrustAnchors, tls};
use trilby_identity_core::Workload;
use trilby_k8s::PodEvents;
use trilby_proto::backup::v1::archive_server::ArchiveServer;
use trilby_runtime::{Process, Service};

pub use self::flags::Flags;
use self::{metrics::Metrics, schedule::Schedule};
use crate::{BACKUPS_APP_ID, SCHEDULER_APP_ID, admin, archive::Archive};

/// Runs the service until it is asked to shut down. The first of `args` is the command's name.
pub fn run(args: impl Iterator<Item = OsString>) -> ExitCode {
    let flags: Flags = trilby_config::args::parse_from(args).unwrap_or_else(|error| error.exit());
    let service = Service {
        name: "scheduler-backups",
        flags: flags.process.clone(),
        routes: axum::Router::new(),
    };
    trilby_runtime::run_on(1, service, async move |process| start(process, flags).await)
}

async fn start(process: Process, flags: Flags) -> Result<()> {
    let namespace = env::var("NAMESPACE").context("failed to read the variable NAMESPACE")?;
    let directory = flags.directory.display();
    let archive = Archive::open(&flags.directory)
        .with_context(|| format!("failed to open --directory {directory}"))?;
    // A download must also work while sentry and the scheduler are down.
    let routes = Routes::new(ArchiveServer::new(archive.clone()));
    admin::serve(&process, admin::listen(flags.admin_port).await?, routes);

    let anchors = TrustAnchors::follow(&flags.trust_anchors_file);
    anchors.spawn(&process);
    let scheduler = Workload::new(flags.trust_domain.clone(), &namespace, SCHEDULER_APP_ID);
    let request = Request {
        app_id: BACKUPS_APP_ID,
        namespace,
        trust_domain: flags.trust_domain.clone(),
        sentry_address: flags.sentry_address.clone(),
        key: KeyKind::Ed25519,
        kubernetes: true,
        token_file: None,
    };
    let identity = Provider::new(request, anchors.clone())?.spawn(&process);
    let client = trilby_k8s::client(None).await?;
    let schedule = Schedule {
        archive,
        tls: tls::client(Some(&identity), &anchors, scheduler.spiffe_id()?)?,
        metrics: Metrics::register(&process),
        is_working: process.health().target("backups"),
        pod_events: PodEvents::start(&process, Some(client), BACKUPS_APP_ID),
        flags,
    };
    process.spawn_until_stopping("backups", async move {
        schedule.run().await;
    });
    Ok(())
}
