//! Measures how long a newly registered actor reminder takes to reach the app. All reminders are
//! due immediately.

use std::time::Duration;

use anyhow::Result;

use super::{CLIENTS, deployment::Deployment, sidecar::Sidecar};
use crate::{
    figures::Figure,
    load::callers::{Caller, call_all},
    poll,
};

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A client that registers one reminder at a time, each on a different actor.
#[derive(Clone, Copy)]
struct Client<'s>(&'s Sidecar);

pub(super) async fn run(deployment: &Deployment, duration: Duration) -> Result<Vec<Figure>> {
    let sidecar = &deployment.sidecar;
    let before = sidecar.received().await?;
    let load = async {
        let registered = call_all(&mut [Client(sidecar); CLIENTS], duration / 2).await?;
        let is_done = async || Ok(sidecar.received().await? >= before + registered.len());
        poll::until("all reminders arrive", POLL_INTERVAL, is_done).await?;
        Ok(registered.len())
    };
    deployment.measure("reminder", load).await
}

impl Caller for Client<'_> {
    async fn call(&mut self) -> Result<()> {
        let path = format!("actors/counter/{}/reminders/once", self.0.next_id());
        self.0.post(&path, r#"{"dueTime": "0s"}"#).await
    }
}
