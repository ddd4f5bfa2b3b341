//! Authorizes requests for sidecar injection. Service accounts are allowed by name pattern or by
//! UID. Cluster administrators are always allowed.

use std::collections::BTreeSet;

use crate::{Glob, GlobError, UserInfo};

/// Service accounts of the controllers that create pods on behalf of users (Dapr:
/// `pkg/injector/service/injector.go`).
const CONTROLLERS: [&str; 10] = [
    "kube-system:replicaset-controller",
    "kube-system:replication-controller",
    "kube-system:deployment-controller",
    "kube-system:cronjob-controller",
    "kube-system:job-controller",
    "kube-system:statefulset-controller",
    "kube-system:daemon-set-controller",
    "openshift-operator-lifecycle-manager:olm-operator-serviceaccount",
    "tekton-pipelines:tekton-pipelines-controller",
    "mirrord:mirrord-operator",
];

const ADMINISTRATORS: &str = "system:masters";

/// The callers that are allowed to request sidecar injection.
#[derive(Clone, Debug, Default)]
pub struct Callers {
    patterns: Vec<Pattern>,
    entries: Vec<String>,
    uids: BTreeSet<String>,
}

/// A service account, as listed by the API server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// Namespace of the service account.
    pub namespace: String,
    /// Name of the service account.
    pub name: String,
    /// UID of the service account.
    pub uid: String,
}

/// An invalid entry in the list of allowed service accounts.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PatternError {
    /// The entry is not in the form `namespace:name`. It must have exactly one colon, and at least
    /// one of the two parts must be non-empty.
    #[error("allowed service account \"{0}\" is not of the form namespace:name")]
    Shape(String),
    /// The namespace or the name is not a valid glob pattern.
    #[error("allowed service account \"{entry}\" has a malformed pattern")]
    Glob {
        /// The complete `namespace:name` entry.
        entry: String,
        /// The syntax error in the pattern.
        #[source]
        source: GlobError,
    },
}

#[derive(Clone, Debug)]
struct Pattern {
    namespace: Glob,
    name: Glob,
}

// === impl Callers ===

impl Callers {
    /// Creates the allowlist from the built-in controllers and two comma-separated lists of
    /// `namespace:name` patterns. `allowed` comes from the current setting, and `deprecated` comes
    /// from the older setting that it replaces.
    ///
    /// # Errors
    /// Returns an error for the first entry that is not a valid `namespace:name` pattern.
    pub fn new(allowed: &str, deprecated: &str) -> Result<Self, PatternError> {
        let lists = allowed.split(',').chain(deprecated.split(','));
        let entries = lists.map(str::trim).filter(|entry| !entry.is_empty());
        let patterns = CONTROLLERS.into_iter().chain(entries).map(Pattern::parse);
        let to_resolve = allowed.split(',').filter(|entry| !entry.is_empty());
        Ok(Self {
            patterns: patterns.collect::<Result<_, _>>()?,
            entries: to_resolve.chain(CONTROLLERS).map(str::to_owned).collect(),
            uids: BTreeSet::new(),
        })
    }

    /// Finds the service account in `accounts` for each allowlist entry, and stores the account's
    /// UID. Only entries without wildcards are resolved. Returns the entries for which no account
    /// was found.
    pub fn resolve(&mut self, accounts: &[Account]) -> Vec<&str> {
        let uid = |entry: &str| {
            let (namespace, name) = entry.split_once(':')?;
            let found = |account: &&Account| account.namespace == namespace && account.name == name;
            accounts
                .iter()
                .find(found)
                .map(|account| account.uid.clone())
        };
        self.uids = self.entries.iter().filter_map(|entry| uid(entry)).collect();
        self.entries
            .iter()
            .map(String::as_str)
            .filter(|entry| uid(entry).is_none())
            .collect()
    }

    /// Returns true if `user` is allowed to request sidecar injection.
    pub fn allows(&self, user: &UserInfo) -> bool {
        let by_name = |(namespace, name): (&str, &str)| {
            self.patterns
                .iter()
                .any(|pattern| pattern.namespace.matches(namespace) && pattern.name.matches(name))
        };
        service_account(&user.username).is_some_and(by_name)
            || self.uids.contains(&user.uid)
            || user.groups.iter().any(|group| group == ADMINISTRATORS)
    }
}

/// Extracts the namespace and name from `system:serviceaccount:<namespace>:<name>`. Any further
/// colon-separated parts are ignored.
fn service_account(username: &str) -> Option<(&str, &str)> {
    let mut parts = username.strip_prefix("system:serviceaccount:")?.split(':');
    Some((parts.next()?, parts.next()?))
}

// === impl Pattern ===

impl Pattern {
    fn parse(entry: &str) -> Result<Self, PatternError> {
        let shape = || PatternError::Shape(entry.into());
        let (namespace, name) = entry.split_once(':').ok_or_else(shape)?;
        let namespace = namespace.trim();
        let name = name.trim();
        if name.contains(':') || (namespace.is_empty() && name.is_empty()) {
            return Err(shape());
        }
        let glob = |part: &str| {
            part.parse().map_err(|source| PatternError::Glob {
                entry: entry.into(),
                source,
            })
        };
        Ok(Self {
            namespace: glob(namespace)?,
            name: glob(name)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn user(username: &str, uid: &str, groups: &[&str]) -> UserInfo {
        let groups = groups.iter().map(ToString::to_string).collect();
        UserInfo {
            username: username.into(),
            uid: uid.into(),
            groups,
        }
    }

    #[rstest]
    #[case::exact("custom-ns:custom-sa", "custom-ns:custom-sa", true)]
    #[case::other_name("custom-ns:custom-sa", "custom-ns:other-sa", false)]
    #[case::other_namespace("custom-ns:custom-sa", "other-ns:custom-sa", false)]
    #[case::built_in("custom-ns:custom-sa", "kube-system:deployment-controller", true)]
    #[case::question_mark("staging-?:deploy", "staging-A:deploy", true)]
    #[case::question_mark_once("staging-?:deploy", "staging-AB:deploy", false)]
    #[case::star("proj-*:sa-*", "proj-alpha:sa-runner", true)]
    #[case::star_missed("proj-*:sa-*", "other-ns:sa-runner", false)]
    #[case::all("*:*", "any:thing", true)]
    #[case::spaces(" , ns : name ,", "ns:name", true)]
    #[case::further_parts("ns:name", "ns:name:more", true)]
    #[case::nothing("", "ns:name", false)]
    fn allows_by_name(#[case] allowed: &str, #[case] account: &str, #[case] expected: bool) {
        let callers = Callers::new(allowed, "").unwrap();
        let user = user(&format!("system:serviceaccount:{account}"), "", &[]);
        assert_eq!(callers.allows(&user), expected);
    }

    #[rstest]
    #[case::no_colon("name")]
    #[case::two_colons("a:b:c")]
    #[case::nothing(":")]
    #[case::class("[:x")]
    fn rejects_malformed_entry(#[case] allowed: &str) {
        assert!(Callers::new(allowed, "").is_err());
        assert!(Callers::new("", allowed).is_err());
    }

    #[test]
    fn allows_by_uid_and_reports_missing_accounts() {
        let mut callers = Callers::new("ns:name,gone:too", "").unwrap();
        let account = Account {
            namespace: "ns".into(),
            name: "name".into(),
            uid: "u1".into(),
        };
        let missing = callers.resolve(&[account]);
        assert_eq!(missing[0], "gone:too");
        assert_eq!(missing.len(), 1 + CONTROLLERS.len());
        assert!(callers.allows(&user("someone", "u1", &[])));
        assert!(!callers.allows(&user("someone", "u2", &[])));
        assert!(!callers.allows(&user("someone", "", &[])));
    }

    #[rstest]
    #[case("system:masters", true)]
    #[case("system:kubelet", false)]
    fn allows_by_group(#[case] group: &str, #[case] expected: bool) {
        let callers = Callers::new("", "").unwrap();
        assert_eq!(
            callers.allows(&user("admin", "", &["other", group])),
            expected
        );
    }
}
