//! The pod settings that a shared instance inherits from its workloads.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Toleration;
use serde::Deserialize;
use serde_json::Value;
use trilby_sidecar::shared::AppVolume;

use super::network_policy::Labels;

/// Scheduling, image pull and volume settings of a workload's pods. A sidecar would get these settings
/// automatically, because it runs in the same pod.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct PodSettings {
    /// Names of the image pull secrets.
    pub(crate) pull_secrets: Vec<String>,
    /// The volumes that daprd can mount in another pod, by name.
    pub(crate) volumes: BTreeMap<String, AppVolume>,
    /// The labels by which `NetworkPolicies` select the pods. The replicas do not get them.
    pub(crate) labels: Labels,
    pub(crate) priority_class: Option<String>,
    pub(crate) tolerations: Vec<Toleration>,
    pub(crate) node_selector: BTreeMap<String, String>,
}

// === impl PodSettings ===

impl PodSettings {
    /// Reads the settings from a pod template. Malformed fields are ignored, because validation is
    /// left to the API server.
    pub(crate) fn read(template: &Value) -> Self {
        let spec = &template["spec"];
        let secrets = spec["imagePullSecrets"].as_array().into_iter().flatten();
        let names = secrets.filter_map(|secret| secret["name"].as_str());
        Self {
            pull_secrets: names
                .filter(|name| !name.is_empty())
                .map(str::to_owned)
                .collect(),
            volumes: volumes(&spec["volumes"]),
            labels: Labels::deserialize(&template["metadata"]["labels"]).unwrap_or_default(),
            priority_class: spec["priorityClassName"].as_str().map(str::to_owned),
            tolerations: Vec::deserialize(&spec["tolerations"]).unwrap_or_default(),
            node_selector: BTreeMap::deserialize(&spec["nodeSelector"]).unwrap_or_default(),
        }
    }

    /// Merges the settings of several workloads. The volumes and the scheduling settings come from
    /// the oldest workload. The pull secrets come from all workloads, because any of these secrets may be
    /// needed to pull the instance's images.
    pub(crate) fn of<'a>(oldest_first: impl Iterator<Item = &'a Self>) -> Self {
        oldest_first
            .cloned()
            .reduce(|mut all, other| {
                for name in other.pull_secrets {
                    if !all.pull_secrets.contains(&name) {
                        all.pull_secrets.push(name);
                    }
                }
                all
            })
            .unwrap_or_default()
    }
}

fn volumes(volumes: &Value) -> BTreeMap<String, AppVolume> {
    let read = |volume: &Value| {
        Some((
            volume["name"].as_str()?.to_owned(),
            AppVolume::read(volume)?,
        ))
    };
    let volumes = volumes.as_array().into_iter().flatten();
    volumes.filter_map(read).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn uses_oldest_settings_and_merges_pull_secrets() {
        let [old, new] = [
            json!({"imagePullSecrets": [{"name": "a"}], "priorityClassName": "high",
                "tolerations": [{"key": "gpu"}], "nodeSelector": {"zone": "a"}}),
            json!({"imagePullSecrets": [{"name": "b"}, {"name": "a"}], "priorityClassName": "low"}),
        ]
        .map(|spec| PodSettings::read(&json!({"spec": spec})));
        let all = PodSettings::of([&old, &new].into_iter());
        assert_eq!(
            all,
            PodSettings {
                pull_secrets: vec!["a".into(), "b".into()],
                ..old
            }
        );
    }

    #[test]
    fn reads_only_secret_and_config_map_volumes() {
        let volumes = json!([
            {"name": "keys", "secret": {"secretName": "crypto"}},
            {"name": "certificates", "configMap": {"name": "ca"}},
            {"name": "cache", "emptyDir": {}},
        ]);
        let volumes = PodSettings::read(&json!({"spec": {"volumes": volumes}})).volumes;
        assert_eq!(volumes.keys().collect::<Vec<_>>(), ["certificates", "keys"]);
    }

    #[test]
    fn ignores_malformed_fields() {
        let spec = json!({"imagePullSecrets": "a", "tolerations": 1, "nodeSelector": [], "priorityClassName": null});
        assert_eq!(
            PodSettings::read(&json!({"spec": spec})),
            PodSettings::default()
        );
    }
}
