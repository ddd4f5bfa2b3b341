//! The sizes of the cluster, and the distribution of workloads over its namespaces.

use std::{fmt, net::Ipv4Addr};

/// The number of Components that each app can see.
pub(super) const COMPONENTS_PER_APP: usize = 3;
/// The number of pods of each app.
pub(super) const REPLICAS: usize = 2;
/// The address after which the sidecars' addresses start.
const POD_NETWORK: Ipv4Addr = Ipv4Addr::new(10, 200, 0, 0);

/// The size of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, clap::ValueEnum)]
pub(super) enum Size {
    /// A fiftieth of the full size with shorter phases, for work on the scenario itself
    Tiny,
    /// A fifth of the full size
    Small,
    /// 2,000 namespaces, 20,000 pods, 3,000 Components, 2,000 sidecars and 200 shared instances
    Full,
}

/// A Deployment. A workload with sidecars is called an app.
#[derive(Clone, Debug)]
pub(super) struct Workload {
    number: usize,
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) is_app: bool,
    /// True if the pods use a shared instance.
    pub(super) is_bound: bool,
}

// === impl Size ===

impl Size {
    fn app_count(self) -> usize {
        match self {
            Self::Tiny => 20,
            Self::Small => 200,
            Self::Full => 1_000,
        }
    }

    pub(super) fn namespaces(self) -> impl Iterator<Item = String> {
        (0..2 * self.app_count()).map(namespace)
    }

    /// Returns all workloads, starting with the apps. Every fifth workload is in the first
    /// namespace.
    pub(super) fn workloads(self) -> impl Iterator<Item = Workload> {
        let apps = self.app_count();
        (0..4 * apps).map(move |number| {
            let is_app = number < apps;
            let is_in_largest = number % 5 == 0;
            Workload {
                number,
                name: format!("{}-{number}", if is_app { "app" } else { "web" }),
                namespace: namespace(if is_in_largest {
                    0
                } else {
                    number % (2 * apps)
                }),
                is_app,
                is_bound: (apps..apps + apps / 5).contains(&number),
            }
        })
    }

    pub(super) fn apps(self) -> impl Iterator<Item = Workload> {
        self.workloads().take(self.app_count())
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

// === impl Workload ===

impl Workload {
    pub(super) fn replicas(&self) -> usize {
        if self.is_app { REPLICAS } else { 6 }
    }

    pub(super) fn pod_name(&self, replica: usize) -> String {
        format!("{}-{replica}", self.name)
    }

    /// Returns the address of an app's pod.
    pub(super) fn pod_address(&self, replica: usize) -> Ipv4Addr {
        let offset = u32::try_from(self.number * REPLICAS + replica + 1).unwrap_or_default();
        Ipv4Addr::from_bits(POD_NETWORK.to_bits() + offset)
    }

    /// Returns the number of environment variables, which varies the size of the pods.
    pub(super) fn variables(&self) -> usize {
        22 + self.number % 12
    }

    /// Returns the names of an app's Components. Each Component has a Secret of the same name.
    pub(super) fn components(&self) -> impl Iterator<Item = String> {
        (0..COMPONENTS_PER_APP).map(|number| format!("{}-store-{number}", self.name))
    }

    /// Returns the name of the app's Configuration. Only apps in the largest namespace have one.
    pub(super) fn configuration(&self) -> Option<&str> {
        (self.is_app && self.namespace == namespace(0)).then_some(&self.name)
    }
}

fn namespace(number: usize) -> String {
    format!("team-{number}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_size_has_the_documented_numbers() {
        let size = Size::Full;
        let pods = size.workloads().map(|workload| workload.replicas());
        let largest = size.workloads().filter(|web| web.namespace == "team-0");
        let configured = size.apps().filter(|app| app.configuration().is_some());
        assert_eq!(size.namespaces().count(), 2_000);
        assert_eq!(pods.sum::<usize>(), 20_000);
        assert_eq!(largest.count(), 800);
        assert_eq!(configured.count(), 200);
        assert_eq!(size.workloads().filter(|web| web.is_bound).count(), 200);
    }
}
