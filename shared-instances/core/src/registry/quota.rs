//! Determines which requests and limits a namespace requires of each container.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::ResourceRequirements;
use serde_json::Value;

/// The resources that every container must specify if a `ResourceQuota` constrains them.
const RESOURCES: [&str; 2] = ["cpu", "memory"];

/// A set of requests and limits, each identified by the name of its resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceFields {
    requests: BTreeSet<&'static str>,
    limits: BTreeSet<&'static str>,
}

// === impl ResourceFields ===

impl ResourceFields {
    /// Returns the fields that a `ResourceQuota` requires.
    pub(crate) fn of_quota(quota: &Value) -> Self {
        let has = |key: &str| !quota["spec"]["hard"][key].is_null();
        Self {
            requests: resources(|name| has(name) || has(&format!("requests.{name}"))),
            limits: resources(|name| has(&format!("limits.{name}"))),
        }
    }

    /// Returns the fields for which a `LimitRange` has defaults.
    pub(crate) fn of_limit_range(range: &Value) -> Self {
        let has = |defaults: &str, name: &str| {
            let mut items = range["spec"]["limits"].as_array().into_iter().flatten();
            items.any(|item| item["type"] == "Container" && !item[defaults][name].is_null())
        };
        Self {
            requests: resources(|name| has("defaultRequest", name)),
            limits: resources(|name| has("default", name)),
        }
    }

    /// Returns the fields that one of the `quotas` requires and none of the `defaults` provides.
    pub(crate) fn missing<'a>(
        quotas: impl Iterator<Item = &'a Self>,
        defaults: impl Iterator<Item = &'a Self>,
    ) -> Self {
        let mut missing = Self::default();
        for quota in quotas {
            missing.requests.extend(&quota.requests);
            missing.limits.extend(&quota.limits);
        }
        for provided in defaults {
            missing.requests = &missing.requests - &provided.requests;
            missing.limits = &missing.limits - &provided.limits;
        }
        missing
    }

    /// Returns the values that `source` has for these fields, or `None` if there are none. A limit
    /// comes with its request, because Kubernetes would otherwise request the whole limit.
    pub(crate) fn copy(&self, source: &ResourceRequirements) -> Option<ResourceRequirements> {
        let mut limits = source.limits.clone().unwrap_or_default();
        let mut requests = limits.clone();
        requests.extend(source.requests.clone().unwrap_or_default());
        limits.retain(|name, _| self.limits.contains(name.as_str()));
        requests
            .retain(|name, _| self.requests.contains(name.as_str()) || limits.contains_key(name));
        (!requests.is_empty()).then(|| ResourceRequirements {
            requests: Some(requests),
            limits: (!limits.is_empty()).then_some(limits),
            claims: None,
        })
    }
}

fn resources(is_included: impl Fn(&str) -> bool) -> BTreeSet<&'static str> {
    RESOURCES
        .into_iter()
        .filter(|name| is_included(name))
        .collect()
}
