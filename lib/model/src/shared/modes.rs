//! Resolves the mode of a workload from its pod template, its namespace and the cluster default.

use std::collections::BTreeMap;

use super::{Mode, ModeError};

/// The default modes of the cluster and of namespaces, for workloads that do not set a mode.
#[derive(Clone, Debug, Default)]
pub struct Modes {
    cluster: Option<String>,
    namespaces: BTreeMap<Box<str>, String>,
}

// === impl Modes ===

impl Modes {
    /// Creates the defaults from the cluster-wide mode. No namespace has its own default yet.
    pub fn new(cluster: Option<String>) -> Self {
        Self {
            cluster,
            namespaces: BTreeMap::new(),
        }
    }

    /// Returns true if a cluster-wide mode is set.
    pub const fn has_cluster_default(&self) -> bool {
        self.cluster.is_some()
    }

    /// Sets or clears the default mode of a namespace. Returns true if the value changed.
    pub fn set(&mut self, namespace: &str, mode: Option<String>) -> bool {
        match mode {
            Some(mode) => self.namespaces.insert(namespace.into(), mode.clone()) != Some(mode),
            None => self.namespaces.remove(namespace).is_some(),
        }
    }

    /// Returns the default mode of a namespace as written in its annotation, if it has one.
    pub fn namespace_mode(&self, namespace: &str) -> Option<&str> {
        self.namespaces.get(namespace).map(String::as_str)
    }

    /// Returns the namespaces that have a default mode.
    pub fn namespaces(&self) -> impl Iterator<Item = &str> {
        self.namespaces.keys().map(|namespace| &**namespace)
    }

    /// Returns the mode of a workload. The mode comes from the first of these places that sets one:
    /// the pod template, the namespace, the cluster default. An invalid value is an error and
    /// causes no fallback.
    ///
    /// # Errors
    ///
    /// Fails if the selected value is not a valid mode.
    pub fn of(&self, namespace: &str, template_mode: Option<&str>) -> Result<Mode, ModeError> {
        let inherited = || {
            let namespace = self.namespaces.get(namespace);
            namespace.or(self.cluster.as_ref()).map(String::as_str)
        };
        template_mode
            .or_else(inherited)
            .map_or(Ok(Mode::Sidecar), str::parse)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::nothing(None, None, None, Ok(Mode::Sidecar))]
    #[case::cluster(Some("shared-deployment"), None, None, Ok(Mode::SharedDeployment))]
    #[case::namespace(
        Some("shared-deployment"),
        Some("shared-daemonset"),
        None,
        Ok(Mode::SharedDaemonSet)
    )]
    #[case::template(None, Some("shared-daemonset"), Some("sidecar"), Ok(Mode::Sidecar))]
    #[case::invalid(
        None, Some("sidecar"), Some("Shared"), Err(ModeError("Shared".to_owned()))
    )]
    fn most_specific_mode_takes_precedence(
        #[case] cluster: Option<&str>,
        #[case] namespace: Option<&str>,
        #[case] template: Option<&str>,
        #[case] expected: Result<Mode, ModeError>,
    ) {
        let mut modes = Modes::new(cluster.map(str::to_owned));
        modes.set("shop", namespace.map(str::to_owned));
        assert_eq!(modes.of("shop", template), expected);
    }

    #[test]
    fn set_returns_true_only_on_change() {
        let mut modes = Modes::default();
        assert!(!modes.set("shop", None));
        assert!(modes.set("shop", Some("sidecar".to_owned())));
        assert!(!modes.set("shop", Some("sidecar".to_owned())));
        assert!(modes.set("shop", None));
    }
}
