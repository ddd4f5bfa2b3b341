//! Control plane services, read from their workloads. Both Trilby's and Dapr's control plane are
//! recognized.

use serde_json::Value;

use crate::ObjectKey;

pub(crate) const OPERATOR: &str = "dapr-operator";
pub(crate) const SENTRY: &str = "dapr-sentry";
pub(crate) const INJECTOR: &str = "dapr-sidecar-injector";
pub(crate) const PLACEMENT: &str = "dapr-placement-server";
pub(crate) const SCHEDULER: &str = "dapr-scheduler-server";
pub(crate) const BACKUPS: &str = "dapr-scheduler-backups";
pub(crate) const SHARED_INSTANCES: &str = "dapr-shared-instances";
pub(crate) const ROLLOUTS: &str = "dapr-sidecar-rollouts";

/// Values of the `app` label that identify control plane services.
pub(crate) const SERVICES: [&str; 8] = [
    OPERATOR,
    SENTRY,
    INJECTOR,
    PLACEMENT,
    SCHEDULER,
    BACKUPS,
    SHARED_INSTANCES,
    ROLLOUTS,
];

/// The control plane services that every pod needs in order to get a working sidecar.
pub(crate) const REQUIRED_SERVICES: [&str; 3] = [OPERATOR, SENTRY, INJECTOR];

/// A service of the control plane.
#[derive(Clone, Copy, Debug)]
pub struct Service<'a> {
    /// The value of the service's `app` label.
    pub name: &'static str,
    /// The key of the service's Deployment or StatefulSet.
    pub key: &'a ObjectKey,
    /// The Deployment or StatefulSet, as returned by the API server.
    pub workload: &'a Value,
}

// === impl Service ===

impl<'a> Service<'a> {
    /// Reads a control plane service from its workload. Returns `None` if the workload is not a
    /// control plane service.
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

    /// Returns the desired number of replicas.
    pub fn replicas(self) -> i64 {
        self.workload["spec"]["replicas"].as_i64().unwrap_or(1)
    }

    /// Returns the number of ready replicas.
    pub fn ready_replicas(self) -> i64 {
        self.workload["status"]["readyReplicas"]
            .as_i64()
            .unwrap_or_default()
    }

    /// Returns true if the service is available when it has the given number of ready pods.
    /// Placement and a scheduler with etcd need a majority of their replicas. Other services need
    /// one pod.
    pub fn works_with(self, pods: i64) -> bool {
        let needs_majority = [PLACEMENT, SCHEDULER].contains(&self.name) && !self.uses_postgres();
        if needs_majority {
            pods * 2 > self.replicas()
        } else {
            pods > 0
        }
    }

    /// Returns true if the service is a scheduler that stores its jobs in PostgreSQL.
    pub(crate) fn uses_postgres(self) -> bool {
        self.flag("postgres-url-file").is_some()
    }

    /// Returns true if the service is a scheduler that rejects all calls during a move of its jobs.
    pub(crate) fn is_paused(self) -> bool {
        self.switch("paused") == Some(true)
    }

    /// Returns false for the single pod that takes backups, on which no running app depends.
    pub(crate) fn serves_apps(self) -> bool {
        self.name != BACKUPS
    }

    pub(crate) fn pod_spec(self) -> &'a Value {
        &self.workload["spec"]["template"]["spec"]
    }

    /// Returns the first volume claim template, or null if there is none.
    pub(crate) fn claim_template(self) -> &'a Value {
        &self.workload["spec"]["volumeClaimTemplates"][0]
    }

    /// Returns true if the workload belongs to a Helm release. A tool that applies the output of
    /// `helm template`, such as Argo CD, creates no release.
    pub(crate) fn is_installed_by_helm(self) -> bool {
        self.workload["metadata"]["annotations"]["meta.helm.sh/release-name"].is_string()
    }

    /// Returns the container that is named after the service, or else the first container.
    pub fn container(self) -> &'a Value {
        let containers = &self.pod_spec()["containers"];
        let mut all = containers.as_array().into_iter().flatten();
        all.find(|container| container["name"] == self.name)
            .unwrap_or(&containers[0])
    }

    pub(crate) fn image(self) -> &'a str {
        self.container()["image"].as_str().unwrap_or_default()
    }

    /// Returns the tag or digest of the image, or an empty string if it has neither.
    pub fn tag(self) -> &'a str {
        let name = self.image().rsplit('/').next().unwrap_or_default();
        name.split_once([':', '@']).map_or("", |(_, tag)| tag)
    }

    /// Returns the value of a command-line flag, written as `--flag=value` or `--flag value`.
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

    /// Returns the value of a boolean flag, or `None` if the flag is not set.
    pub(crate) fn switch(self, flag: &str) -> Option<bool> {
        let args = self.container()["args"].as_array()?.iter();
        let mut args =
            args.filter_map(|arg| arg.as_str()?.trim_start_matches('-').strip_prefix(flag));
        args.find_map(|rest| match rest {
            "" => Some(true),
            rest => rest.strip_prefix('=').map(trilby_config::truthy),
        })
    }

    pub(crate) fn has_metrics(self) -> bool {
        self.switch("enable-metrics").unwrap_or(true)
    }

    /// Returns true if the service is Trilby's, according to the version label that the chart sets.
    pub(crate) fn is_trilby(self) -> bool {
        self.version().contains("trilby")
    }

    /// Returns the chart version from the workload's label, or an empty string if the label is
    /// missing.
    pub(crate) fn version(self) -> &'a str {
        let version = &self.workload["metadata"]["labels"]["app.kubernetes.io/version"];
        version.as_str().unwrap_or_default()
    }

    /// Returns the value of an environment variable of the service's container.
    pub(crate) fn variable(self, name: &str) -> Option<&'a str> {
        let mut all = self.container()["env"].as_array().into_iter().flatten();
        all.find(|variable| variable["name"] == name)?["value"].as_str()
    }
}
