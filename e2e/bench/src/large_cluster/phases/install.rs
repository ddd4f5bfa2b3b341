//! The first installation of the control plane, and the start of all sidecars.

use std::{path::Path, rc::Rc};

use anyhow::{Result, ensure};
use futures::future::{OptionFuture, try_join_all};
use k8s_openapi::api::{apps::v1::Deployment, core::v1};
use kube::{ResourceExt, api::ApiResource, runtime::watcher};
use tokio::{task::JoinSet, time::Instant};

use super::{AS_FAST_AS_DAPR, Cluster, Installation, components, has_status, seconds_until};
use crate::{
    large_cluster::{
        Paths,
        admin::sentry_audience,
        audit::Class,
        chart::Chart,
        issuer::Issuer,
        journal::Kind,
        kubelet::{Kubelet, trust_anchors},
        layout::{COMPONENTS_PER_APP, REPLICAS},
        program::Program,
        sidecar::{Fleet, Sidecar},
        supervisor::Supervised,
        verdict::Goal,
    },
    service::{Implementation, Service},
};

/// Number of sidecars that take turns to start while the API server restarts.
const RESTARTING_SIDECARS: usize = 60;

impl Cluster {
    /// Installs the chart and starts the sidecars. Returns after the installation has settled.
    pub(super) async fn install(&mut self, paths: &Paths, folder: &Path) -> Result<Installation> {
        let chart = Chart::install(paths, self.implementation, &self.server)?;
        let kubelet = Kubelet {
            paths,
            folder,
            implementation: self.implementation,
            server: &self.server,
            admin: &self.admin,
        };
        let start = Instant::now();
        let (started, (services, statuses)) =
            tokio::try_join!(Box::pin(start_services(&kubelet, &chart)), async {
                Ok(Box::pin(self.await_reconciled(start)).await)
            },)?;
        let results = &mut self.results;
        results.seconds(
            "Install: all `-dapr` Services exist",
            services,
            AS_FAST_AS_DAPR,
        );
        if let Some(seconds) = statuses {
            results.seconds("Install: all Components have a status", seconds, Goal::NONE);
        }
        if self.implementation == Implementation::Trilby {
            let seconds = seconds_until(start, self.await_instances()).await;
            let measure = "Install: all shared instances have a Deployment";
            self.results.seconds(measure, seconds, Goal::NONE);
        }
        let mut installation = self.start_sidecars(started, folder).await?;
        self.certify_some(&mut installation).await?;
        self.settle().await?;
        // Such a service can be ready for a moment, but its figures would be meaningless.
        for service in installation.services() {
            ensure!(
                service.crashes() < 2,
                "{} keeps exiting",
                service.service.name()
            );
        }
        let (requests, calls) = self.end_phase("Install", &installation)?;
        let failed = calls.failures(Kind::Certificate) + calls.failures(Kind::Start);
        let results = &mut self.results;
        results.count("Install: failed sidecar starts", failed, Goal::ZERO);
        results.count("Install: requests", requests.count(&Class::ALL), Goal::NONE);
        Ok(installation)
    }

    /// Returns the seconds until every app has its Service, and until every Component has a status.
    async fn await_reconciled(&self, start: Instant) -> (f64, Option<f64>) {
        let admin = &self.admin;
        let apps = self.size.apps().count();
        let services = ApiResource::erase::<v1::Service>(&());
        let components = components();
        let all = watcher::Config::default;
        let services = admin.await_objects(&services, all(), apps, |service| {
            let name = service.name_any();
            name.starts_with("app-") && name.ends_with("-dapr")
        });
        let statuses =
            admin.await_objects(&components, all(), apps * COMPONENTS_PER_APP, has_status);
        let statuses = self
            .writes_statuses()
            .then(|| seconds_until(start, statuses));
        tokio::join!(seconds_until(start, services), OptionFuture::from(statuses))
    }

    async fn await_instances(&self) {
        let deployments = ApiResource::erase::<Deployment>(&());
        let selection = watcher::Config::default().labels("trilby.dev/instance");
        let bound = self.size.workloads().filter(|workload| workload.is_bound);
        self.admin
            .await_objects(&deployments, selection, bound.count(), |_| true)
            .await;
    }

    async fn start_sidecars(
        &mut self,
        (operator, other_services): (Supervised, Vec<Supervised>),
        folder: &Path,
    ) -> Result<Installation> {
        let fleet = Rc::new(Fleet::new(operator.readiness()));
        let mut installation = Installation {
            sidecars: self.sidecars(&fleet, &trust_anchors(folder)).await?,
            operator,
            other_services,
            fleet,
            restarting: Vec::new(),
            tasks: JoinSet::new(),
        };
        let start = Instant::now();
        for sidecar in &installation.sidecars {
            installation.tasks.spawn_local(sidecar.clone().run());
        }
        let seconds = installation.seconds_until_synced(start).await;
        let calls = || installation.fleet.journal.take();
        ensure!(
            seconds.is_finite(),
            "failed to start the sidecars:\n{}",
            calls()
        );
        let measure = "Install: time to start all sidecars";
        self.results.seconds(measure, seconds, AS_FAST_AS_DAPR);
        Ok(installation)
    }

    async fn sidecars(&self, fleet: &Rc<Fleet>, anchors: &Path) -> Result<Vec<Rc<Sidecar>>> {
        let issuer = Issuer::read(&self.admin).await?;
        let mut sidecars = Vec::new();
        for app in self.size.apps() {
            for replica in 0..REPLICAS {
                let svid = issuer.issue(&app)?;
                let sidecar = Sidecar::new(app.clone(), replica, svid, anchors, fleet.clone())?;
                sidecars.push(Rc::new(sidecar));
            }
        }
        Ok(sidecars)
    }

    /// Selects the sidecars that start again later, and lets each get a certificate from sentry.
    async fn certify_some(&self, installation: &mut Installation) -> Result<()> {
        let audience = sentry_audience();
        let first_replicas = installation.sidecars.iter().step_by(REPLICAS);
        for sidecar in first_replicas.take(RESTARTING_SIDECARS) {
            let namespace = &sidecar.app.namespace;
            let pod = sidecar.app.pod_name(0);
            let token = self
                .admin
                .token(namespace, "default", &pod, Some(&audience));
            let token = token.await?;
            sidecar.request_certificate(&token).await;
            installation.restarting.push((sidecar.clone(), token));
        }
        Ok(())
    }
}

/// Starts all services and waits until they are ready. Returns the operator and the other services.
async fn start_services(
    kubelet: &Kubelet<'_>,
    chart: &Chart,
) -> Result<(Supervised, Vec<Supervised>)> {
    let start = async |service| -> Result<_> {
        let supervised = kubelet.start(service, &chart.pod(service)?).await?;
        supervised.await_ready().await?;
        Ok(supervised)
    };
    // The other services cannot reach sentry's Service before sentry is ready.
    let sentry = start(Program::Common(Service::Sentry)).await?;
    let common = [Service::Injector, Service::Placement, Service::Scheduler].map(Program::Common);
    let is_trilby = kubelet.implementation == Implementation::Trilby;
    let others = common
        .into_iter()
        .chain(is_trilby.then_some(Program::SharedInstances));
    let operator = start(Program::Common(Service::Operator));
    let (operator, mut others) = tokio::try_join!(operator, try_join_all(others.map(&start)))?;
    others.insert(0, sentry);
    Ok((operator, others))
}
