//! The services of the control plane, as their workloads tell: ours or Dapr's own.

use serde_json::Value;

use crate::ObjectKey;

pub(crate) const OPERATOR: &str = "dapr-operator";
pub(crate) const SENTRY: &str = "dapr-sentry";
pub(crate) const INJECTOR: &str = "dapr-sidecar-injector";
pub(crate) const PLACEMENT: &str = "dapr-placement-server";
pub(crate) const SCHEDULER: &str = "dapr-scheduler-server";

/// Labels `app` of the services.
pub(crate) const SERVICES: [&str; 6] = [
    OPERATOR,
    SENTRY,
    INJECTOR,
    PLACEMENT,
    SCHEDULER,
    "dapr-shared-instances",
];

/// Without these no pod gets a sidecar that works.
pub(crate) const NEEDED: [&str; 3] = [OPERATOR, SENTRY, INJECTOR];

/// A service of the control plane.
#[derive(Clone, Copy, Debug)]
pub struct Service<'a> {
    /// Its label `app`.
    pub name: &'static str,
    /// Its Deployment or StatefulSet.
    pub key: &'a ObjectKey,
    /// The same as the API server has it.
    pub workload: &'a Value,
}

// === impl Service ===

impl<'a> Service<'a> {
    /// None if a workload is something else.
    pub(crate) fn read(key: &'a ObjectKey, workload: &'a Value) -> Option<Self> {
        let app = &workload["spec"]["selector"]["matchLabels"]["app"];
        let is_workload = ["Deployment", "StatefulSet"].contains(&&*key.kind);
        let name = SERVICES
            .into_iter()
            .find(|name| app == name && is_workload)?;
        Some(Self {
            name,
            key,
            workload,
        })
    }

    /// How many pods it should have.
    pub fn replicas(self) -> i64 {
        self.workload["spec"]["replicas"].as_i64().unwrap_or(1)
    }

    /// How many of them are ready.
    pub fn ready_replicas(self) -> i64 {
        self.workload["status"]["readyReplicas"]
            .as_i64()
            .unwrap_or_default()
    }

    /// Whether so many of its pods are enough for it to work: of placement and scheduler a majority.
    pub fn works_with(self, pods: i64) -> bool {
        let has_majority = [PLACEMENT, SCHEDULER].contains(&self.name);
        if has_majority {
            pods * 2 > self.replicas()
        } else {
            pods > 0
        }
    }

    pub(crate) fn pod_spec(self) -> &'a Value {
        &self.workload["spec"]["template"]["spec"]
    }

    /// Of the disk that each of its pods claims; null if they have none.
    pub(crate) fn claim_template(self) -> &'a Value {
        &self.workload["spec"]["volumeClaimTemplates"][0]
    }

    /// The container of the service itself.
    pub fn container(self) -> &'a Value {
        let containers = &self.pod_spec()["containers"];
        let mut all = containers.as_array().into_iter().flatten();
        all.find(|it| it["name"] == self.name)
            .unwrap_or(&containers[0])
    }

    pub(crate) fn image(self) -> &'a str {
        self.container()["image"].as_str().unwrap_or_default()
    }

    /// What says which image it is; empty if nothing does.
    pub fn tag(self) -> &'a str {
        let name = self.image().rsplit('/').next().unwrap_or_default();
        name.split_once([':', '@']).map_or("", |(_, tag)| tag)
    }

    /// The value of a flag, whichever way it is written.
    pub fn flag(self, flag: &str) -> Option<&'a str> {
        let args = self.container()["args"].as_array().into_iter().flatten();
        let mut args = args.filter_map(Value::as_str);
        while let Some(arg) = args.next() {
            match arg.trim_start_matches('-').split_once('=') {
                Some((name, value)) if name == flag => return Some(value),
                None if arg.trim_start_matches('-') == flag => return args.next(),
                _ => {}
            }
        }
        None
    }

    /// Whether a switch is on; none if it is not given.
    pub(crate) fn switch(self, flag: &str) -> Option<bool> {
        let args = self.container()["args"].as_array()?.iter();
        let mut args =
            args.filter_map(|it| it.as_str()?.trim_start_matches('-').strip_prefix(flag));
        args.find_map(|rest| match rest {
            "" => Some(true),
            rest => rest.strip_prefix('=').map(trilby_config::truthy),
        })
    }

    pub(crate) fn has_metrics(self) -> bool {
        self.switch("enable-metrics").unwrap_or(true)
    }

    /// Whether it is of this project: the chart labels it with its version.
    pub(crate) fn is_ours(self) -> bool {
        self.version().contains("trilby")
    }

    /// That of its chart; empty if it does not say.
    pub(crate) fn version(self) -> &'a str {
        let version = &self.workload["metadata"]["labels"]["app.kubernetes.io/version"];
        version.as_str().unwrap_or_default()
    }

    /// The value of an environment variable.
    pub(crate) fn variable(self, name: &str) -> Option<&'a str> {
        let mut all = self.container()["env"].as_array().into_iter().flatten();
        all.find(|it| it["name"] == name)?["value"].as_str()
    }
}
