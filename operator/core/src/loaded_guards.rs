//! Tracks which version of each guard a sidecar has, so that a running sidecar never gets another one.
//!
//! daprd removes a changed Component before it loads the new version, and its pipelines skip the
//! middleware meanwhile (Dapr: `pkg/runtime/hotreload/reconciler`). Such a sidecar is *outdated*, and
//! must restart its runtime instead. daprd listens only after it has loaded its Components.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;

use jiff::Timestamp;
use serde_json::{Value, json};
use trilby_model::Kind;

use crate::resource::fingerprint;
use crate::rolling_restart::MAX_ROLLING_RESTART;
use crate::secrets::foreign_store;

/// The guards that load without I/O or compilation (Dapr: `middleware/http` of components-contrib).
/// daprd also skips middleware for an instant while it stops, so a restart would gain nothing.
const INSTANT: [&str; 3] = [
    "middleware.http.oauth2",
    "middleware.http.oauth2clientcredentials",
    "middleware.http.routerchecker",
];

/// The guards of each sidecar, by the remote address of its connection.
#[derive(Debug, Default)]
pub struct LoadedGuards(HashMap<SocketAddr, Sidecar>);

#[derive(Debug, Default)]
struct Sidecar {
    seen: Timestamp,
    /// The fingerprint of each guard, or `None` if the sidecar has an unknown, earlier version.
    loaded: BTreeMap<Box<str>, Option<u64>>,
    /// The time of the change of each guard that the sidecar lacks.
    outdated: BTreeMap<Box<str>, Timestamp>,
}

/// The version of a guard that a sidecar is about to get.
#[derive(Clone, Copy, Debug)]
pub struct GuardVersion<'a> {
    /// Name of the Component.
    pub name: &'a str,
    /// The JSON of the Component, with its secrets.
    pub json: &'a [u8],
    /// Time of the last write of the Component or one of its Secrets.
    pub changed: Option<Timestamp>,
}

impl GuardVersion<'_> {
    /// Returns the fingerprint of the fields whose changes need a restart. Returns it together with
    /// `true` if that is only the type, which must match the pipeline that the sidecar has.
    fn fingerprint(&self) -> (u64, bool) {
        let object: Value = serde_json::from_slice(self.json).unwrap_or_default();
        let type_ = &object["spec"]["type"];
        if INSTANT.iter().any(|name| type_ == name)
            && foreign_store(Kind::Component, &object).is_none()
        {
            return (fingerprint(&json!({"spec": {"type": type_}})), true);
        }
        (fingerprint(&object), false)
    }
}

impl LoadedGuards {
    /// Records a guard that the sidecar loads while it starts, or that it does not use.
    pub fn load(&mut self, address: SocketAddr, guard: GuardVersion<'_>, now: Timestamp) {
        let sidecar = self.sidecar(address, now);
        sidecar.outdated.remove(guard.name);
        let (version, _) = guard.fingerprint();
        sidecar.loaded.insert(guard.name.into(), Some(version));
    }

    /// Returns true if the running sidecar has this version of a guard that it uses. Otherwise, marks
    /// the sidecar as outdated.
    ///
    /// If the sidecar got the guard from another operator, it may lack a recent change.
    pub fn has(&mut self, address: SocketAddr, guard: GuardVersion<'_>, now: Timestamp) -> bool {
        let (version, is_instant) = guard.fingerprint();
        let version = Some(version);
        let may_lack = !is_instant && guard.changed > Some(now - MAX_ROLLING_RESTART);
        let assumed = if may_lack { None } else { version };
        let sidecar = self.sidecar(address, now);
        let is_current = *sidecar.loaded.entry(guard.name.into()).or_insert(assumed) == version;
        if is_current {
            sidecar.outdated.remove(guard.name);
        } else {
            let changed = guard.changed.unwrap_or(now);
            sidecar.outdated.insert(guard.name.into(), changed);
        }
        is_current
    }

    /// Returns the time of the latest change that the sidecar lacks, or `None` if it is not outdated.
    pub fn outdated_since(&self, address: SocketAddr) -> Option<Timestamp> {
        self.0.get(&address)?.outdated.values().max().copied()
    }

    /// Running sidecars list their Components every minute, so a silent one has disconnected.
    fn sidecar(&mut self, address: SocketAddr, now: Timestamp) -> &mut Sidecar {
        if self.0.len() == self.0.capacity() {
            let oldest = now - MAX_ROLLING_RESTART;
            self.0.retain(|_, sidecar| sidecar.seen >= oldest);
        }
        let sidecar = self.0.entry(address).or_default();
        sidecar.seen = now;
        sidecar
    }
}

/// Changes a Configuration so that its update event restarts daprd's runtime.
///
/// daprd restarts only if the event differs from its Configuration. It then requests the Configuration
/// again, and discards the content of the event (Dapr: `pkg/runtime/hotreload/reconciler`).
pub fn force_restart(configuration: &[u8]) -> Vec<u8> {
    let mut object: Value = serde_json::from_slice(configuration).unwrap_or_default();
    object["spec"] = json!({"features": [{"name": "trilby.dev/restart", "enabled": false}]});
    object.to_string().into_bytes()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const FIRST: &[u8] = br#"{"metadata": {"generation": 1}, "spec": 1}"#;
    const RELABELED: &[u8] = br#"{"metadata": {"labels": {"a": "b"}}, "spec": 1}"#;
    const RESCOPED: &[u8] = br#"{"scopes": ["a"], "spec": 1}"#;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, 1], port))
    }

    fn version(json: &[u8], changed: i64) -> GuardVersion<'_> {
        GuardVersion {
            name: "login",
            json,
            changed: Some(at(changed)),
        }
    }

    #[test]
    fn sidecar_is_outdated_for_as_long_as_the_content_differs() {
        let mut guards = LoadedGuards::default();
        guards.load(address(1), version(FIRST, 0), at(0));
        assert!(guards.has(address(1), version(RELABELED, 10), at(10)));
        for now in (20..2000).step_by(60) {
            assert!(!guards.has(address(1), version(RESCOPED, 20), at(now)));
        }
        assert_eq!(guards.outdated_since(address(1)), Some(at(20)));
        assert!(guards.has(address(1), version(FIRST, 2000), at(2000)));
        assert_eq!(guards.outdated_since(address(1)), None);
    }

    /// The sidecar connects at second 1000.
    #[rstest]
    #[case::recent_change(900, false)]
    #[case::old_change(300, true)]
    fn sidecar_of_another_operator_may_lack_a_recent_change(
        #[case] changed: i64,
        #[case] expected: bool,
    ) {
        let mut guards = LoadedGuards::default();
        for now in (1000..2000).step_by(60) {
            let guard = version(FIRST, changed);
            let has = guards.has(address(1), guard, at(now));
            assert_eq!(has, expected);
        }
    }

    #[rstest]
    #[case::slow("bearer", "bearer", "", false)]
    #[case::instant("oauth2", "oauth2", "", true)]
    #[case::slow_secret_store("oauth2", "oauth2", "vault", false)]
    #[case::to_instant_type("bearer", "oauth2", "", false)]
    #[case::from_instant_type("oauth2", "bearer", "", false)]
    fn only_a_guard_that_keeps_its_type_and_loads_instantly_changes_without_a_restart(
        #[case] before: &str,
        #[case] after: &str,
        #[case] store: &str,
        #[case] expected: bool,
    ) {
        let guard = |type_: &str, secret: &str| {
            let metadata = json!([{"name": "a", "secretKeyRef": {"name": secret}}]);
            let spec = json!({"type": format!("middleware.http.{type_}"), "metadata": metadata});
            json!({"auth": {"secretStore": store}, "spec": spec}).to_string()
        };
        let mut guards = LoadedGuards::default();
        guards.load(address(1), version(guard(before, "a").as_bytes(), 0), at(0));
        let changed = guard(after, "b");
        let has = guards.has(address(1), version(changed.as_bytes(), 1), at(1));
        assert_eq!(has, expected);
    }

    #[test]
    fn forgets_disconnected_sidecars() {
        let mut guards = LoadedGuards::default();
        for port in 0..1000 {
            guards.load(address(port), version(FIRST, 0), at(i64::from(port) * 60));
        }
        assert!(guards.0.len() < 50);
    }
}
