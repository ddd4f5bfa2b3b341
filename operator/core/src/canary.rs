//! Which sidecars of an app may take up a changed resource now.
//!
//! A sidecar ends if it can't load a Component, or can't start with a Configuration. So one of the app's takes
//! it up first. The others follow when that went well, and else keep what they have: a mistake costs one
//! replica, not the app.
//!
//! Pods tell how it went, to each operator alike, also to one that has just started.

use std::collections::HashMap;
use std::net::IpAddr;

use injector_core::{APP_ID, DAPRD};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Pod, PodStatus};
use reason::Reason::SidecarCrashes;

use crate::resource::Resource;
use crate::termination::{Failure, component_names, container_status, last_failure};
use crate::watchdog::has_sidecar;

/// A sidecar that can't load a Component has ended after this: a Component may take 5 s to start unless its
/// `initTimeout` says otherwise, and a sidecar as long to end (Dapr: `pkg/runtime/processor/components`).
const LOAD_TIME: SignedDuration = SignedDuration::from_secs(12);

/// A sidecar that is not ready for so long is not just starting.
const START_TIME: SignedDuration = SignedDuration::from_mins(1);

/// How long pods are taken to be as they were. All sidecars of a namespace ask at once.
const CACHE_TIME: SignedDuration = SignedDuration::from_secs(5);

/// The same, if a resource was written since, as far as clocks agree.
const OUTDATED_CACHE_TIME: SignedDuration = SignedDuration::from_secs(1);

/// From when a Component is written until all sidecars have loaded it: the first, then the others.
pub const ROLLOUT_TIME: SignedDuration = LOAD_TIME.saturating_mul(2);

/// The apps of a namespace by their ID, as their pods were when they were read last.
#[derive(Debug, Default)]
pub struct Namespace {
    apps: HashMap<Box<str>, App>,
    read: Timestamp,
    /// When they were to be read last, whether or not they could be.
    tried: Timestamp,
}

#[derive(Debug, Default)]
struct App {
    sidecars: Vec<SidecarStatus>,
    /// When the Components that it has loaded were written, by their names.
    loaded: HashMap<Box<str>, Timestamp>,
    /// When the resource was written whose failure was told last.
    reported: Option<Timestamp>,
}

/// How the sidecar of a pod is.
#[derive(Debug)]
pub struct SidecarStatus {
    app_id: Box<str>,
    pod: Box<str>,
    address: Option<IpAddr>,
    /// When it was started last; none before that.
    started: Option<Timestamp>,
    /// Since when it has not been ready; none if it is.
    unready: Option<Timestamp>,
    /// How it failed last.
    failure: Option<Failure>,
}

// === impl Namespace ===

impl Namespace {
    /// Takes all its sidecars as they are now.
    pub fn update(&mut self, sidecars: Vec<SidecarStatus>, now: Timestamp) {
        self.read = now;
        self.apps.values_mut().for_each(|app| app.sidecars.clear());
        for sidecar in sidecars {
            let app = self.apps.entry(sidecar.app_id.clone()).or_default();
            app.sidecars.push(sidecar);
        }
        self.apps.retain(|_, app| !app.sidecars.is_empty());
    }

    /// Whether it is known that an app has loaded a Component as it is.
    pub fn has_loaded(&self, app_id: &str, component: &Resource) -> bool {
        let app = self.apps.get(app_id);
        let loaded = app.and_then(|app| app.loaded.get(component.name()));
        let loaded = loaded.filter(|_| !component.kind().restarts_sidecars());
        loaded.is_some_and(|loaded| component.written() <= Some(*loaded))
    }

    /// Whether its pods have to be read before a resource is judged. If so, that counts as tried.
    pub fn is_outdated(&mut self, resource: &Resource, now: Timestamp) -> bool {
        let is_older = Some(self.read) < resource.written();
        let cache_time = if is_older {
            OUTDATED_CACHE_TIME
        } else {
            CACHE_TIME
        };
        // Clocks may be set back.
        let is_outdated = now.duration_since(self.tried).abs() >= cache_time;
        if is_outdated {
            self.tried = now;
        }
        is_outdated
    }

    /// Whether the sidecar at an address may take up a resource now. One that is starting takes up everything.
    pub fn may_take(&mut self, app_id: &str, address: IpAddr, resource: &Resource) -> bool {
        // A socket for both families has IPv4 addresses as IPv6 ones.
        let address = address.to_canonical();
        match (self.apps.get_mut(app_id), resource.written()) {
            (Some(app), Some(written)) if app.ready().any(|it| it.address == Some(address)) => {
                app.failed(resource, written).is_none()
                    && app.is_next(address, resource, written, self.read)
            }
            _ => true,
        }
    }

    /// What people should know of an app if a resource has kept a sidecar of it from being ready for long.
    /// Said once, with the reason of its Event.
    pub fn failure(&mut self, app_id: &str, resource: &Resource) -> Option<(&'static str, String)> {
        let (app, written) = (self.apps.get_mut(app_id)?, resource.written()?);
        let (sidecar, since) = app.failed(resource, written)?;
        if self.read.duration_since(since) < START_TIME || app.reported == Some(written) {
            return None;
        }
        let effect = if app.ready().next().is_some() {
            format!("since this was changed, so the others of app {app_id} keep what they had")
        } else {
            format!("for a minute, and no other of app {app_id} is")
        };
        let (pod, (reason, cause)) = (&sidecar.pod, sidecar.cause());
        let note = format!("the sidecar of pod {pod} has not been ready {effect}; {cause}");
        app.reported = Some(written);
        Some((reason, note))
    }
}

// === impl App ===

impl App {
    fn ready(&self) -> impl Iterator<Item = &SidecarStatus> {
        self.sidecars.iter().filter(|it| it.unready.is_none())
    }

    /// A sidecar that has not been ready since a change, and since when. One that has not been for long
    /// before it is not looked at, and none if another one has started with it since. Where none is ready,
    /// the app may just start, or lack something else: there the sidecar must have said what it ended for.
    fn failed(
        &self,
        resource: &Resource,
        written: Timestamp,
    ) -> Option<(&SidecarStatus, Timestamp)> {
        if self.ready().any(|it| it.started > Some(written)) {
            return None;
        }
        let is_up = self.ready().next().is_some();
        let unready = self.sidecars.iter();
        let mut unready = unready.filter_map(|it| Some((it, it.unready?)));
        unready.find(|(sidecar, since)| {
            if is_up {
                written.duration_since(*since) < START_TIME
            } else {
                sidecar.ended_for(resource, written)
            }
        })
    }

    /// Whether a sidecar is the next one, if none has failed. Restarts come one after another anyway.
    fn is_next(
        &mut self,
        address: IpAddr,
        resource: &Resource,
        written: Timestamp,
        now: Timestamp,
    ) -> bool {
        if resource.kind().restarts_sidecars() {
            return true;
        }
        if now.duration_since(written) >= LOAD_TIME {
            self.loaded.insert(resource.name().into(), written);
            return true;
        }
        let first = self.ready().min_by_key(|it| &it.pod);
        first.is_some_and(|first| first.address == Some(address))
    }
}

// === impl SidecarStatus ===

impl SidecarStatus {
    /// That of a pod, if it has one. One that is ready while its pod is being deleted is nobody's example.
    pub fn read(pod: &Pod) -> Option<Self> {
        let (metadata, status) = (&pod.metadata, pod.status.as_ref()?);
        let container = container_status(status, DAPRD);
        let is_ready = container.is_some_and(|it| it.ready);
        let state = container.and_then(|it| it.state.as_ref()?.running.as_ref());
        if !has_sidecar(pod) || (is_ready && metadata.deletion_timestamp.is_some()) {
            return None;
        }
        let created = metadata.creation_timestamp.as_ref().map(|it| it.0);
        let since = || unready_since(status).or(created);
        Some(Self {
            app_id: metadata.labels.as_ref()?.get(APP_ID)?.as_str().into(),
            pod: metadata.name.as_deref()?.into(),
            address: status.pod_ip.as_ref().and_then(|ip| ip.parse().ok()),
            started: state.and_then(|running| Some(running.started_at.as_ref()?.0)),
            unready: if is_ready { None } else { Some(since()?) },
            failure: container.and_then(last_failure),
        })
    }

    /// Why it ended, or where to find that.
    fn cause(&self) -> (&'static str, String) {
        let Some(Failure { cause, .. }) = &self.failure else {
            let hint = format!("see kubectl logs {} --container daprd", self.pod);
            return ("SidecarNotReady", hint);
        };
        (SidecarCrashes.name(), format!("it ended with: {cause}"))
    }

    /// Whether it ended for a Component as it was written then.
    fn ended_for(&self, component: &Resource, written: Timestamp) -> bool {
        let failure = self.failure.as_ref().filter(|it| it.at >= Some(written));
        failure.is_some_and(|it| component_names(&it.cause).any(|name| name == component.name()))
    }
}

fn unready_since(status: &PodStatus) -> Option<Timestamp> {
    let mut conditions = status.conditions.iter().flatten();
    let condition = conditions.find(|it| it.type_ == "ContainersReady" && it.status == "False")?;
    Some(condition.last_transition_time.as_ref()?.0)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;
    use crate::fixtures::component_with;
    use crate::kind::Kind;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn address(number: u8) -> IpAddr {
        Ipv4Addr::new(10, 0, 0, number).into()
    }

    /// A Component that is written in this second.
    fn component(name: &str, second: i64) -> Resource {
        let metadata = json!({"creationTimestamp": at(second).to_string()});
        component_with(name, &json!({"metadata": metadata}))
    }

    /// Pod `p-<number>` of `app`, whose sidecar has not been ready since this second, if one is given.
    fn pod(number: u8, unready: Option<i64>) -> Value {
        let condition = unready.map(|since| {
            json!({"type": "ContainersReady", "status": "False", "lastTransitionTime": at(since)})
        });
        let sidecar = json!({
            "name": "daprd", "ready": unready.is_none(), "image": "", "imageID": "", "restartCount": 0,
            "lastState": {"terminated": {"exitCode": 1, "message": "no redis"}},
        });
        json!({
            "metadata": {
                "name": format!("p-{number}"), "labels": {APP_ID: "app"}, "creationTimestamp": at(0),
            },
            "spec": {"containers": [{"name": "app"}, {"name": "daprd"}]},
            "status": {
                "podIP": address(number),
                "conditions": condition.into_iter().collect::<Vec<_>>(),
                "containerStatuses": [sidecar],
            },
        })
    }

    fn namespace(pods: &[Value], second: i64) -> Namespace {
        let read = |pod: &Value| SidecarStatus::read(&serde_json::from_value(pod.clone()).unwrap());
        let mut namespace = Namespace::default();
        namespace.update(pods.iter().filter_map(read).collect(), at(second));
        namespace
    }

    /// Which of the pods 1 to 3 may take up a Component that was written in second 10.
    fn takers(pods: &[Value], second: i64) -> Vec<u8> {
        let mut namespace = namespace(pods, second);
        let mapped = |number| Ipv4Addr::new(10, 0, 0, number).to_ipv6_mapped().into();
        let may_take = |it: &u8| namespace.may_take("app", mapped(*it), &component("c", 10));
        (1..=3).filter(may_take).collect()
    }

    /// What people are told of pod 1.
    fn failed(effect: &str, cause: &str) -> String {
        format!("the sidecar of pod p-1 has not been ready {effect}; it ended with: {cause}")
    }

    #[rstest]
    #[case::written([None; 3], 10, &[1], false)]
    #[case::clocks_differ([None; 3], 3, &[1], false)]
    #[case::loaded([None; 3], 22, &[1, 2, 3], false)]
    #[case::failed_or_starts([Some(15), None, None], 70, &[1], false)]
    #[case::failed([Some(15), None, None], 75, &[1], true)]
    #[case::is_starting([Some(9), None, None], 12, &[1], false)]
    #[case::failed_before([Some(-50), None, None], 12, &[1, 2], false)]
    #[case::failed_before_and_loaded([Some(-50), None, None], 22, &[1, 2, 3], false)]
    fn one_loads_it_before_the_others(
        #[case] unready: [Option<i64>; 3],
        #[case] second: i64,
        #[case] expected: &[u8],
        #[case] is_told: bool,
    ) {
        let pods = [3, 1, 2].map(|number: u8| pod(number, unready[usize::from(number) - 1]));
        assert_eq!(takers(&pods, second), expected);
        let (mut namespace, component) = (namespace(&pods, second), component("c", 10));
        let effect = "since this was changed, so the others of app app keep what they had";
        let told = is_told.then(|| ("SidecarCrashes", failed(effect, "no redis")));
        assert_eq!(namespace.failure("app", &component), told);
        assert_eq!(namespace.failure("app", &component), None);
    }

    /// No other sidecar asks then: it does so itself when it starts again.
    #[rstest]
    #[case::named("error occurred for c (state.redis/v1): no redis", 74, 75, true)]
    #[case::other_component("error occurred for cc (state.redis/v1): no redis", 74, 75, false)]
    #[case::ended_before("error occurred for c (state.redis/v1): no redis", 9, 75, false)]
    #[case::just_ended("error occurred for c (state.redis/v1): no redis", 15, 70, false)]
    fn the_only_replica_is_told_of_if_it_names_the_component(
        #[case] cause: &str,
        #[case] ended: i64,
        #[case] second: i64,
        #[case] is_told: bool,
    ) {
        let mut pod = pod(1, Some(15));
        pod["status"]["containerStatuses"][0]["lastState"] =
            json!({"terminated": {"exitCode": 1, "message": cause, "finishedAt": at(ended)}});
        let mut namespace = namespace(&[pod], second);
        let effect = "for a minute, and no other of app app is";
        let component = component("c", 10);
        let told = is_told.then(|| ("SidecarCrashes", failed(effect, cause)));
        assert!(namespace.may_take("app", address(1), &component));
        assert_eq!(namespace.failure("app", &component), told);
    }

    /// Whatever keeps the other one from being ready, it is not the Component.
    #[test]
    fn one_that_started_since_then_has_loaded_it() {
        let mut started = pod(2, None);
        started["status"]["containerStatuses"][0]["state"] =
            json!({"running": {"startedAt": at(20)}});
        let pods = [pod(1, Some(15)), started, pod(3, None)];
        assert_eq!(takers(&pods, 80), [1, 2, 3]);
    }

    /// A pod that replaces a failed one has no containers yet, and no example is one that is deleted.
    #[test]
    fn pods_that_come_and_go_prove_nothing() {
        let (mut starting, mut ending) = (pod(1, None), pod(1, None));
        starting["status"] = json!({});
        starting["metadata"]["creationTimestamp"] = json!(at(11));
        ending["metadata"]["deletionTimestamp"] = json!(at(12));
        let others = [pod(2, None), pod(3, None)];
        let replaced = [&[starting], &others[..]].concat();
        assert_eq!(takers(&replaced, 30), [1]);
        let scaled_down = [&[ending], &others[..]].concat();
        assert_eq!(takers(&scaled_down, 12), [1, 2]);
    }

    /// That a later Component can be loaded says nothing of one that can't.
    #[test]
    fn each_component_is_loaded_for_itself() {
        let (broken, sound) = (component("broken", 10), component("sound", 100));
        let mut namespace = namespace(&[pod(1, Some(15)), pod(2, None)], 120);
        assert!(namespace.may_take("app", address(2), &sound));
        assert!(!namespace.may_take("app", address(2), &broken));
        assert!(namespace.has_loaded("app", &sound));
        assert!(!namespace.has_loaded("app", &broken));
        assert!(!namespace.has_loaded("app", &component("sound", 121)));
        let metadata = json!({"namespace": "shop", "name": "sound"});
        let other = Resource::new(Kind::Configuration, json!({"metadata": metadata}));
        assert!(!namespace.has_loaded("app", &other.unwrap()));
    }

    #[rstest]
    #[case::same(99, 4, false)]
    #[case::same_for_long(99, 5, true)]
    #[case::written_since(101, 1, true)]
    fn pods_are_read_sooner_for_what_was_written_since(
        #[case] written: i64,
        #[case] later: i64,
        #[case] expected: bool,
    ) {
        let (mut namespace, component) = (namespace(&[], 100), component("c", written));
        assert!(namespace.is_outdated(&component, at(100)));
        let is_outdated = namespace.is_outdated(&component, at(100 + later));
        assert_eq!(is_outdated, expected);
    }

    /// Where sidecars restart one after another, only a failure holds up the others.
    #[rstest]
    #[case(None, true)]
    #[case(Some(15), false)]
    fn nobody_restarts_after_a_failure(#[case] unready: Option<i64>, #[case] expected: bool) {
        let metadata =
            json!({"name": "r", "namespace": "n", "creationTimestamp": at(10).to_string()});
        let resiliency = Resource::new(Kind::Resiliency, json!({"metadata": metadata})).unwrap();
        let mut namespace = namespace(&[pod(1, unready), pod(2, None)], 16);
        let may_take = namespace.may_take("app", address(2), &resiliency);
        assert_eq!(may_take, expected);
    }

    #[test]
    fn others_are_not_held_up() {
        let mut without = pod(1, Some(15));
        without["spec"]["containers"] = json!([{"name": "app"}]);
        assert_eq!(takers(&[without, pod(2, None)], 30), [1, 2, 3]);
        assert_eq!(takers(&[], 10), [1, 2, 3]);
    }
}
