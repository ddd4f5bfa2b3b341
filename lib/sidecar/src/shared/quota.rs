//! Chooses requests and limits for the proxy and the relay that the `ResourceQuota`s and `LimitRange`s
//! of their namespace admit.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::Value;

use super::PROXY_MEMORY_REQUEST_MIB;

/// Thousandths of a byte in one MiB. All amounts in this module are thousandths of their unit.
pub(super) const MIB: i64 = 1000 << 20;

/// The proxy needs less CPU for a call than daprd does, so daprd's limit is enough.
const CPU: Resource = Resource {
    name: "cpu",
    request: 10,
    limit: 500,
    shares_limit_of_daprd: true,
};
/// The proxy uses 10 MiB when it is idle, 20 MiB with 100 busy connections, and 127 MiB with 4,000.
const MEMORY: Resource = Resource {
    name: "memory",
    request: PROXY_MEMORY_REQUEST_MIB * MIB,
    limit: 256 * MIB,
    shares_limit_of_daprd: false,
};

/// A resource, and the amounts that the proxy gets if its namespace allows them.
struct Resource {
    name: &'static str,
    request: i64,
    limit: i64,
    shares_limit_of_daprd: bool,
}

/// The constraints on the CPU and the memory of a namespace's containers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceRules(Vec<(&'static str, Rule)>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// A quota rejects a container without a limit.
    LimitRequired,
    DefaultLimit(i64),
    MinRequest(Scope, i64),
    MaxLimit(Scope, i64),
    /// The maximum ratio of the limit to the request.
    MaxRatio(i64),
}

/// Whether a bound applies to each container, or to the sum of a pod's containers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    Container,
    Pod,
}

/// The bounds of one resource for one container.
pub(super) struct Bounds {
    min: i64,
    max: i64,
    ratio: i64,
}

// === impl ResourceRules ===

impl ResourceRules {
    /// Reads a `ResourceQuota`. A quota for requests needs no rule, because the proxy has requests
    /// whenever daprd has.
    pub fn of_quota(quota: &Value) -> Self {
        let names = [CPU.name, MEMORY.name].into_iter();
        let limited =
            names.filter(|name| !quota["spec"]["hard"][format!("limits.{name}")].is_null());
        Self(limited.map(|name| (name, Rule::LimitRequired)).collect())
    }

    /// Reads a `LimitRange`.
    pub fn of_limit_range(range: &Value) -> Self {
        let mut rules = Vec::new();
        for item in range["spec"]["limits"].as_array().into_iter().flatten() {
            let scope = match item["type"].as_str() {
                Some("Container") => Scope::Container,
                Some("Pod") => Scope::Pod,
                _ => continue,
            };
            for name in [CPU.name, MEMORY.name] {
                let amount = |field: &str| thousandths(item[field][name].as_str()?);
                let found = [
                    amount("default").map(Rule::DefaultLimit),
                    // A default request is no bound, but it shows that daprd has a request.
                    amount("defaultRequest").map(|_| Rule::MinRequest(scope, 0)),
                    amount("min").map(|min| Rule::MinRequest(scope, min)),
                    amount("max").map(|max| Rule::MaxLimit(scope, max)),
                    amount("maxLimitRequestRatio").map(Rule::MaxRatio),
                ];
                rules.extend(found.into_iter().flatten().map(|rule| (name, rule)));
            }
        }
        Self(rules)
    }

    /// Combines the rules of several objects.
    pub fn all<'a>(objects: impl Iterator<Item = &'a Self>) -> Self {
        Self(objects.flat_map(|rules| rules.0.iter().copied()).collect())
    }

    /// Returns the resources of a proxy whose daprd has the resources `daprd`.
    ///
    /// The proxy gets a limit only if the namespace requires or would assign one, because a limit can
    /// throttle or terminate it. It reserves nothing if daprd reserves nothing.
    pub fn for_proxy(&self, daprd: &ResourceRequirements) -> Option<ResourceRequirements> {
        let mut amounts = daprd.requests.iter().chain(&daprd.limits);
        if self.0.is_empty() && amounts.all(BTreeMap::is_empty) {
            return None;
        }
        let mut requests = BTreeMap::new();
        let mut limits = BTreeMap::new();
        for resource in [CPU, MEMORY] {
            let (request, limit) = self.amounts(&resource, daprd);
            let entry = |amount| (resource.name.to_owned(), quantity(amount));
            requests.extend([entry(request)]);
            limits.extend(limit.map(entry));
        }
        Some(ResourceRequirements {
            requests: Some(requests),
            limits: (!limits.is_empty()).then_some(limits),
            claims: None,
        })
    }

    /// Returns the bounds of one resource for each container, without the bounds for a whole pod.
    pub(super) fn of_container(&self, name: &str) -> Bounds {
        let rules = self.of(name).filter(|rule| {
            !matches!(
                rule,
                Rule::MinRequest(Scope::Pod, _) | Rule::MaxLimit(Scope::Pod, _)
            )
        });
        Bounds::new(rules, None, None)
    }

    fn of(&self, name: &str) -> impl Iterator<Item = Rule> + Clone {
        let rules = self.0.iter().filter(move |(resource, _)| *resource == name);
        rules.map(|(_, rule)| *rule)
    }

    /// Returns the proxy's request and limit for one resource.
    fn amounts(&self, resource: &Resource, daprd: &ResourceRequirements) -> (i64, Option<i64>) {
        let mut rules = self.of(resource.name);
        let of_daprd = |amounts: &Option<BTreeMap<String, Quantity>>| {
            thousandths(&amounts.as_ref()?.get(resource.name)?.0)
        };
        let default_limit = rules.clone().find_map(|rule| match rule {
            Rule::DefaultLimit(limit) => Some(limit),
            _ => None,
        });
        let daprd_limit = of_daprd(&daprd.limits).or(default_limit);
        let daprd_request = of_daprd(&daprd.requests).or(of_daprd(&daprd.limits));
        let bounds = Bounds::new(rules.clone(), daprd_request, daprd_limit);
        let is_unlimited = rules.all(|rule| matches!(rule, Rule::MinRequest(..)));
        let limit = daprd_limit.filter(|limit| resource.shares_limit_of_daprd && *limit > 0);
        let limit = (!is_unlimited).then(|| limit.unwrap_or(resource.limit));
        bounds.fit(resource.request, limit)
    }
}

// === impl Bounds ===

impl Bounds {
    /// Combines the rules for a container that shares its pod with a daprd that has these amounts.
    fn new(
        rules: impl Iterator<Item = Rule>,
        daprd_request: Option<i64>,
        daprd_limit: Option<i64>,
    ) -> Self {
        let mut min = 0;
        let mut max = i64::MAX;
        let mut ratio = i64::MAX;
        for rule in rules {
            match rule {
                Rule::MinRequest(scope, bound) => min = min.max(scope.rest(bound, daprd_request)),
                Rule::MaxLimit(scope, bound) => max = max.min(scope.rest(bound, daprd_limit)),
                Rule::MaxRatio(bound) => ratio = ratio.min(bound.max(1000)),
                Rule::LimitRequired | Rule::DefaultLimit(_) => {}
            }
        }
        Self { min, max, ratio }
    }

    /// Moves a request and a limit into the bounds. A ratio raises the request, because a lower limit
    /// could throttle or terminate the container.
    pub(super) fn fit(&self, request: i64, limit: Option<i64>) -> (i64, Option<i64>) {
        let request = request.max(self.min);
        let Some(limit) = limit.map(|limit| limit.max(self.min)) else {
            return (request, None);
        };
        // If daprd leaves no room, the API server reports the pod's excess in the instance's status.
        let limit = if self.max > 0 {
            limit.min(self.max)
        } else {
            limit
        };
        let for_ratio = (limit.saturating_mul(1000) - 1) / self.ratio + 1;
        (request.max(for_ratio).min(limit), Some(limit))
    }
}

// === impl Scope ===

impl Scope {
    /// Returns the part of `bound` that applies to the proxy.
    fn rest(self, bound: i64, of_daprd: Option<i64>) -> i64 {
        match self {
            Self::Container => bound,
            Self::Pod => bound.saturating_sub(of_daprd.unwrap_or(0)),
        }
    }
}

fn thousandths(text: &str) -> Option<i64> {
    text.parse::<trilby_config::Quantity>().ok()?.thousandths()
}

/// Formats an amount. An amount of memory is rounded up to whole bytes.
pub(super) fn quantity(amount: i64) -> Quantity {
    Quantity(match amount {
        _ if amount % MIB == 0 => format!("{}Mi", amount / MIB),
        _ if amount % 1000 == 0 || amount > MIB => ((amount - 1) / 1000 + 1).to_string(),
        _ => format!("{amount}m"),
    })
}
