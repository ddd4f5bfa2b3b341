//! The update streams and the periodic lists of a sidecar that has started.

use std::{future::pending, time::Duration};

use anyhow::Result;
use serde_json::Value;
use tokio::time::{Instant, interval_at};
use trilby_proto::operator::v1::{
    ComponentUpdateRequest, ConfigurationUpdateRequest, ListComponentsRequest,
};

use super::{Operator, Sidecar, complete, spec, starting::Started};
use crate::large_cluster::{
    journal::Kind,
    retry::{Backoff, within},
};

const LIST_INTERVAL: Duration = Duration::from_mins(1);
/// The time after which a list counts as failed. daprd itself would wait indefinitely.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);
/// A stream that was open for this long counts as established, and is reopened without a backoff.
const ESTABLISHED_AFTER: Duration = Duration::from_secs(1);

impl Sidecar {
    /// Runs until the app's Configuration changes.
    pub(super) async fn follow_updates(&self, started: Started) {
        let operator = &started.operator;
        let current = &started.configuration;
        tokio::select! {
            () = self.list_periodically(operator) => {}
            () = self.reopen(async || self.follow_components(operator).await) => {}
            () = self.reopen(async || self.await_change(operator, current).await) => {}
        }
        self.is_reconfigured.set(true);
    }

    /// Repeats `follow_stream` until it returns true.
    async fn reopen(&self, follow_stream: impl AsyncFn() -> Result<bool>) {
        let mut backoff = Backoff::new();
        loop {
            self.fleet.await_operator().await;
            let opened_at = Instant::now();
            if follow_stream().await.unwrap_or_default() {
                return;
            }
            if opened_at.elapsed() < ESTABLISHED_AFTER {
                backoff.wait().await;
            } else {
                backoff = Backoff::new();
            }
        }
    }

    /// Lists the Components and reads their updates. Returns false when the stream is closed.
    async fn follow_components(&self, operator: &Operator) -> Result<bool> {
        let read = async {
            let namespace = self.namespace();
            let mut operator = operator.clone();
            let response = operator.component_update(ComponentUpdateRequest { namespace });
            let mut updates = response.await?.into_inner();
            while updates.message().await?.is_some() {}
            Ok(false)
        };
        // The list cannot wait for the stream, because Dapr's operator sends the response headers
        // only with the first update.
        let list = async {
            self.list(operator).await;
            self.is_synced.set(true);
            pending().await
        };
        tokio::select! {
            biased;
            result = read => result,
            result = list => result,
        }
    }

    /// Returns true when a Configuration differs from `current`, or false when the stream closes.
    async fn await_change(&self, operator: &Operator, current: &Value) -> Result<bool> {
        let namespace = self.namespace();
        let mut operator = operator.clone();
        let response = operator.configuration_update(ConfigurationUpdateRequest { namespace });
        let mut updates = response.await?.into_inner();
        while let Some(update) = updates.message().await? {
            if spec(&update.configuration) != *current {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn list_periodically(&self, operator: &Operator) {
        // The sidecars of a real cluster have started at different times.
        let first = Instant::now() + LIST_INTERVAL.mul_f64(rand::random());
        let mut ticks = interval_at(first, LIST_INTERVAL);
        loop {
            ticks.tick().await;
            self.list(operator).await;
        }
    }

    /// Lists the Components until an attempt succeeds.
    async fn list(&self, operator: &Operator) {
        let attempt = async || {
            let namespace = self.namespace();
            let mut operator = operator.clone();
            let response = operator.list_components(ListComponentsRequest { namespace });
            complete(within(LIST_TIMEOUT, response).await?)
        };
        let mut backoff = Backoff::new();
        loop {
            self.fleet.await_operator().await;
            let listed = Box::pin(self.fleet.journal.record(Kind::List, attempt()));
            if listed.await.is_some() {
                return;
            }
            backoff.wait().await;
        }
    }
}
