//! Installs a Helm chart with its default values, and derives the pods of its services.

use std::process::Command;

use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::{Value, json};
use trilby_test_process::output;
use trilby_test_tools::ApiServer;

use super::{HOST_ADDRESS, Paths, objects, program::Program};
use crate::{
    manifests,
    service::{Implementation, NAMESPACE, Service},
};

/// The ports that the charts assign to the gRPC APIs.
pub(super) const SENTRY_PORT: u16 = 50001;
pub(super) const OPERATOR_PORT: u16 = 6500;
/// The address of sentry's Service. The cluster has no DNS and no kube-proxy, so the services use
/// sentry's own port instead.
const SENTRY_SERVICE: &str = "dapr-sentry.dapr-system.svc.cluster.local:443";
/// The cluster IP of the Service through which the API server calls the operator's webhooks.
const WEBHOOK_ADDRESS: &str = "10.77.0.10";

/// The objects of an installed chart.
pub(super) struct Chart(Vec<Value>);

/// Returns the flags that a service needs in addition to those of its chart.
pub(super) fn extra_flags(service: Program) -> Vec<String> {
    match service {
        Program::Common(Service::Operator) => vec![
            format!("--webhook-server-listen-address={WEBHOOK_ADDRESS}"),
            "--webhook-server-port=443".into(),
        ],
        _ => vec![],
    }
}

// === impl Chart ===

impl Chart {
    /// Creates the chart's objects. No pod starts, because the cluster has no controllers.
    pub(super) fn install(
        paths: &Paths,
        implementation: Implementation,
        server: &ApiServer,
    ) -> Result<Self> {
        let mut objects = Vec::new();
        for document in serde_yaml::Deserializer::from_str(&render(paths, implementation)?) {
            let mut object = Value::deserialize(document).context("failed to parse the chart")?;
            if object["kind"] == "Service" && object["metadata"]["name"] == "dapr-webhook" {
                object["spec"]["clusterIP"] = WEBHOOK_ADDRESS.into();
            }
            if object.is_object() {
                objects.push(object);
            }
        }
        server.create("namespace", &manifests::namespace())?;
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        server.overwrite("chart", &list.to_string())?;
        server.await_crds()?;
        Ok(Self(objects))
    }

    /// Returns the first pod of the service's Deployment or StatefulSet.
    pub(super) fn pod(&self, service: Program) -> Result<Value> {
        let name = service.name();
        let is_of_service = |object: &&Value| {
            object["spec"]["template"]["metadata"]["annotations"]["dapr.io/control-plane"] == name
        };
        let workload = self.0.iter().find(is_of_service);
        let workload = workload.with_context(|| format!("the chart has no workload for {name}"))?;
        let workload_name = workload["metadata"]["name"].as_str().unwrap_or(name);
        let mut pod = workload["spec"]["template"].clone();
        pod["apiVersion"] = "v1".into();
        pod["kind"] = "Pod".into();
        pod["metadata"]["name"] = format!("{workload_name}-0").into();
        pod["metadata"]["namespace"] = NAMESPACE.into();
        pod["status"] = objects::running(HOST_ADDRESS);
        let claims = workload["spec"]["volumeClaimTemplates"].as_array();
        let volume = |claim: &Value| json!({"name": claim["metadata"]["name"], "emptyDir": {}});
        if let Some(volumes) = pod["spec"]["volumes"].as_array_mut() {
            volumes.extend(claims.into_iter().flatten().map(volume));
        }
        Ok(pod)
    }
}

fn render(paths: &Paths, implementation: Implementation) -> Result<String> {
    let mut helm = Command::new(paths.workspace.join(".cache/bin/helm"));
    helm.args(["template", "dapr", "--include-crds", "--no-hooks"]);
    helm.args(["--namespace", NAMESPACE]);
    match implementation {
        Implementation::Dapr => helm.arg(&paths.dapr_chart),
        Implementation::Trilby => helm
            .arg(paths.workspace.join("charts/dapr"))
            .arg("--set=dapr_placement.replicaCount=1")
            .arg("--set=dapr_scheduler.replicaCount=1"),
    };
    let rendered = output(&mut helm)?.replace(SENTRY_SERVICE, &format!("127.0.0.1:{SENTRY_PORT}"));
    // Dapr's chart has no value for the number of scheduler replicas.
    Ok(rendered
        .replace(&etcd_peer(1), "")
        .replace(&etcd_peer(2), ""))
}

/// Returns the entry of a further scheduler replica in the list of etcd members.
fn etcd_peer(replica: u8) -> String {
    let name = format!("dapr-scheduler-server-{replica}");
    format!(",{name}=https://{name}.dapr-scheduler-server.{NAMESPACE}.svc.cluster.local:2380")
}
