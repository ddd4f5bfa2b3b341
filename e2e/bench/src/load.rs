//! Load tests of individual services.

pub(crate) mod callers;
mod disseminate;
pub(crate) mod jobs;
mod new_pods;
mod resources;
mod review;
mod sidecar_pods;
mod sign;
mod token_review;

use anyhow::Result;
use trilby_test_process::Process;

use crate::{
    figures::Figure,
    flags::Flags,
    service::{Implementation, Service, Site},
    stage::Stage,
};

/// Runs the load tests of `service` and returns the measured values.
pub(crate) async fn run(
    service: Service,
    implementation: Implementation,
    running: &Process,
    stage: &Stage,
    site: &Site,
    flags: &Flags,
) -> Result<Vec<Figure>> {
    let time = flags.load();
    match service {
        Service::Injector => review::run(running.pid(), stage, site, time).await,
        Service::Sentry => {
            let mut figures = sign::run(running.pid(), site, time).await?;
            figures.extend(token_review::run(stage, implementation, time).await?);
            Ok(figures)
        }
        Service::Placement => disseminate::run(stage, implementation, flags.quick).await,
        Service::Operator => resources::run(running.pid(), stage, site, flags).await,
        Service::Scheduler => jobs::run(running, stage, implementation, site, flags).await,
    }
}
