//! The usage of the control plane's containers over time.

use std::{collections::BTreeMap, fmt::Write as _, time::Duration};

use crate::{
    probe::{Container, MEASURED, Usage},
    resources::Resource,
    trend::Trend,
};

/// The samples of each container.
#[derive(Debug, Default)]
pub(crate) struct Samples {
    containers: BTreeMap<Container, BTreeMap<Resource, Trend>>,
    /// The time of the latest sample.
    duration: Duration,
}

// === impl Samples ===

impl Samples {
    /// Adds the measurements that were taken `at` this time after the start.
    pub(crate) fn add(&mut self, at: Duration, measured: Vec<(Container, Usage)>) {
        self.duration = at;
        for (container, usage) in measured {
            let trends = self.containers.entry(container).or_default();
            for (resource, value) in usage {
                trends.entry(resource).or_default().add(at, value);
            }
        }
    }

    pub(crate) fn duration(&self) -> Duration {
        self.duration
    }

    /// Returns the usage of a service's busiest container at each time. A trend of single containers
    /// would mistake a change of the leader for growth.
    fn largest(&self, service: &str, resource: Resource) -> Trend {
        let mut largest = BTreeMap::new();
        for (at, value) in self.of_service(service, resource).flat_map(Trend::points) {
            let known = largest.entry(at).or_insert(value);
            *known = value.max(*known);
        }
        largest.into_iter().collect()
    }

    /// Returns the usage of a resource in each container of a service, including the deleted ones.
    pub(crate) fn of_service(
        &self,
        service: &str,
        resource: Resource,
    ) -> impl Iterator<Item = &Trend> {
        let containers = self.containers.iter();
        let containers = containers.filter(move |(container, _)| container.service == service);
        containers.filter_map(move |(_, trends)| trends.get(&resource))
    }

    /// Returns the largest value of a resource in any container.
    pub(crate) fn peak(&self, resource: Resource) -> f64 {
        let peaks = MEASURED.map(|service| self.largest(service, resource).peak());
        peaks.into_iter().fold(0.0, f64::max)
    }

    /// Returns a Markdown table with the two medians of each service and resource.
    pub(crate) fn table(&self) -> String {
        let names = MEASURED.map(short_name);
        let mut table = format!("| Resource | {} |\n", names.join(" | "));
        let _ = writeln!(table, "|---|{}", "--:|".repeat(names.len()));
        for resource in Resource::ALL {
            let cells = MEASURED.map(|service| self.cell(service, resource));
            let _ = writeln!(table, "| {} | {} |", resource.title(), cells.join(" | "));
        }
        table
    }

    fn cell(&self, service: &str, resource: Resource) -> String {
        let round = |value: f64| (value * 10.0).round() / 10.0;
        let format = |(before, after)| format!("{} → {}", round(before), round(after));
        let medians = self.largest(service, resource).medians();
        medians.map_or_default(format)
    }

    /// Describes each leak and each container that has exited.
    pub(crate) fn problems(&self) -> Vec<String> {
        let containers = self.containers.keys();
        let restarted = containers.filter(|container| container.restarts > 0);
        let restarted = restarted.map(|container| format!("{} has exited", container.pod));
        let mut problems: Vec<_> = restarted.collect();
        for service in MEASURED {
            let mut lifetimes = self.of_service(service, Resource::Memory).map(Trend::span);
            if lifetimes.all(|lifetime| lifetime < self.duration * 3 / 4) {
                problems.push(format!(
                    "no pod of {service} ran long enough to show a leak"
                ));
            }
            for resource in Resource::ALL {
                if resource.leaks(&self.largest(service, resource)) {
                    problems.push(format!("{service} keeps growing: {}", resource.title()));
                }
            }
        }
        problems
    }
}

/// Returns the name of a service in tables and plots. `service` is the `app` label of its pods.
pub(crate) fn short_name(service: &str) -> &str {
    let name = service.trim_start_matches("dapr-");
    name.trim_start_matches("sidecar-")
        .trim_end_matches("-server")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns 100 minutes of samples. `sentry` returns the process, the restart count and the
    /// memory of sentry at a minute. The memory of the other services is constant.
    fn samples(sentry: impl Fn(u32) -> (u32, u64, f64)) -> Samples {
        let mut samples = Samples::default();
        for minute in 0..=100 {
            let measured = MEASURED.map(|service| {
                let is_sentry = service == "dapr-sentry";
                let (pid, restarts, memory) = if is_sentry {
                    sentry(minute)
                } else {
                    (1, 0, 9.0)
                };
                let container = Container {
                    service,
                    pod: service.to_owned(),
                    pid,
                    restarts,
                };
                (container, [(Resource::Memory, memory)].into())
            });
            samples.add(Duration::from_mins(minute.into()), measured.into());
        }
        samples
    }

    #[test]
    fn level_usage_is_no_problem() {
        assert_eq!(samples(|_| (1, 0, 5.0)).problems(), [""; 0]);
    }

    #[test]
    fn reports_a_leak() {
        let samples = samples(|minute| (1, 0, minute.into()));
        let expected = "dapr-sentry keeps growing: Anonymous memory (MiB)";
        assert_eq!(samples.problems(), [expected]);
        assert!(samples.table().contains("| 9 → 9 | 37 → 88 | 9 → 9 |"));
    }

    #[test]
    fn change_of_the_leader_is_no_leak() {
        let mut samples = samples(|minute| (1, 0, if minute < 60 { 5.0 } else { 20.0 }));
        for minute in 0..60 {
            let leader = Container {
                service: "dapr-sentry",
                pod: "leader".to_owned(),
                pid: 2,
                restarts: 0,
            };
            let usage = [(Resource::Memory, 20.0)].into();
            samples.add(Duration::from_mins(minute), vec![(leader, usage)]);
        }
        assert_eq!(samples.problems(), [""; 0]);
    }

    #[test]
    fn frequent_restarts_cannot_hide_a_leak() {
        let samples = samples(|minute| (minute / 25, 0, (minute % 25).into()));
        let expected = "no pod of dapr-sentry ran long enough to show a leak";
        assert_eq!(samples.problems(), [expected]);
    }

    #[test]
    fn reports_a_container_that_the_kubelet_has_restarted() {
        let samples = samples(|minute| (minute / 90, (minute / 90).into(), 5.0));
        assert_eq!(samples.problems(), ["dapr-sentry has exited"]);
    }
}
