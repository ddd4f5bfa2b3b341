//! Tracks the known apps: those that have pods or had pods recently.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use trilby_model::NamespacedName;

/// How long an app is remembered after its last pod is deleted. An app may scale to zero or run
/// only once a day. Without this delay, the status of resources scoped to such an app would flap.
const RETENTION: Duration = Duration::from_hours(25);

/// The namespace and ID of an app, and the name of one of its pods. A pod never moves to another app.
pub type AppPod = (NamespacedName, Box<str>);

/// The set of known apps. Times are measured from an arbitrary fixed origin.
#[derive(Debug, Default)]
pub struct Apps {
    pods: BTreeSet<AppPod>,
    gone: BTreeMap<NamespacedName, Duration>,
}

// === impl Apps ===

impl Apps {
    /// Returns true if the app has pods or had pods recently.
    pub fn knows(&self, app: &NamespacedName) -> bool {
        self.has_pods(app) || self.gone.contains_key(app)
    }

    fn has_pods(&self, app: &NamespacedName) -> bool {
        let mut pods = self.pods.range((app.clone(), Box::default())..);
        pods.next().is_some_and(|(other, _)| other == app)
    }

    /// Replaces all pods. Returns the apps that were not known before.
    pub fn reset(
        &mut self,
        pods: impl IntoIterator<Item = AppPod>,
        now: Duration,
    ) -> Vec<NamespacedName> {
        let before = std::mem::take(&mut self.pods).into_iter();
        self.gone.extend(before.map(|(app, _)| (app, now)));
        let new = pods.into_iter().filter_map(|pod| self.apply(pod));
        new.collect()
    }

    /// Adds or replaces a pod. Returns its app if the app was not known before.
    pub fn apply(&mut self, pod: AppPod) -> Option<NamespacedName> {
        let app = pod.0.clone();
        let is_known = self.knows(&app);
        self.gone.remove(&app);
        self.pods.insert(pod);
        (!is_known).then_some(app)
    }

    /// Removes a pod. Its app stays known until the retention period expires.
    pub fn delete(&mut self, pod: &AppPod, now: Duration) {
        if self.pods.remove(pod) && !self.has_pods(&pod.0) {
            self.gone.insert(pod.0.clone(), now);
        }
    }

    /// Treats an unknown app as if its last pod had just been deleted.
    pub fn remember(&mut self, app: NamespacedName, now: Duration) {
        if !self.knows(&app) {
            self.gone.insert(app, now);
        }
    }

    /// Removes and returns the apps that have had no pods for the whole retention period.
    pub fn forget(&mut self, now: Duration) -> Vec<NamespacedName> {
        let is_old = |since: Duration| now.saturating_sub(since) >= RETENTION;
        let forgotten = self.gone.extract_if(.., |_, since| is_old(*since));
        forgotten.map(|(app, _)| app).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn app(id: &str) -> NamespacedName {
        NamespacedName::new("shop", id)
    }

    fn pod(id: &str, number: u8) -> AppPod {
        (app(id), format!("{id}-{number}").into())
    }

    #[test]
    fn app_stays_known_until_retention_expires() {
        let mut apps = Apps::default();
        let start = Duration::ZERO;
        assert_eq!(apps.apply(pod("a", 0)), Some(app("a")));
        assert_eq!(apps.apply(pod("a", 1)), None);
        assert_eq!(apps.apply(pod("a", 1)), None);
        apps.delete(&pod("a", 0), start);
        assert!(apps.gone.is_empty());
        apps.delete(&pod("a", 1), start);
        assert!(apps.knows(&app("a")) && !apps.knows(&app("b")));
        assert_eq!(apps.forget(RETENTION / 2), []);
        assert_eq!(apps.forget(RETENTION), [app("a")]);
        assert!(!apps.knows(&app("a")));
    }

    #[test]
    fn relist_detects_new_and_removed_apps_but_returning_app_is_not_new() {
        let mut apps = Apps::default();
        let start = Duration::ZERO;
        apps.apply(pod("a", 0));
        assert_eq!(apps.reset([pod("b", 0)], start), [app("b")]);
        assert_eq!(apps.reset([pod("a", 1), pod("b", 0)], start), []);
        assert_eq!(apps.reset([pod("a", 1)], start), []);
        assert_eq!(apps.forget(RETENTION), [app("b")]);
    }
}
