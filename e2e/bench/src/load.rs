//! Load on a running service, and what it costs.

pub(crate) mod callers;
mod disseminate;
mod jobs;
mod new_pods;
mod resources;
mod review;
mod sign;
mod token_review;

use anyhow::Result;

pub(crate) use self::review::forge;
use crate::{
    figures::Figure,
    flags::Flags,
    running::Running,
    service::{Maker, Service, Site},
    stage::Stage,
};

/// The figures under load.
pub(crate) async fn run(
    service: Service,
    maker: Maker,
    running: &Running,
    stage: &Stage,
    site: &Site,
    flags: &Flags,
) -> Result<Vec<Figure>> {
    let time = flags.load();
    match service {
        Service::Injector => review::run(running.pid(), stage, site, time).await,
        Service::Sentry => {
            let mut figures = sign::run(running.pid(), site, time).await?;
            figures.extend(token_review::run(stage, maker, time).await?);
            Ok(figures)
        }
        Service::Placement => disseminate::run(stage, maker, flags.quick).await,
        Service::Operator => resources::run(running.pid(), stage, site, flags).await,
        Service::Scheduler => jobs::run(running, stage, maker, site, flags).await,
    }
}
