//! Checks the dependencies between the crates against the rules in `docs/reference/crates.md`.
//!
//! The rules also keep the `-core` crates free of I/O. They forbid these crates to depend on tokio
//! or an HTTP client, without which a crate cannot do network I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use serde::Deserialize;

/// External crates that do I/O. A pure (I/O-free) crate must not depend on them, even indirectly.
const IO: [&str; 7] = [
    "tokio",
    "tonic",
    "axum",
    "hyper",
    "rustls",
    "kube-client",
    "reqwest",
];
/// Crates that must not do I/O, in addition to the crates whose name ends in `-core`.
const PURE: [&str; 5] = [
    "trilby-config",
    "trilby-crds",
    "trilby-diagnostics",
    "trilby-model",
    "trilby-sidecar",
];
/// Crates with restricted dependencies. Each entry has a crate and the complete list of workspace
/// crates that it may depend on.
const RESTRICTED: [(&str, &[&str]); 7] = [
    ("trilby-config", &[]),
    ("trilby-crds", &[]),
    ("trilby-packaging", &[]),
    ("trilby-proto", &[]),
    ("trilby-net", &["trilby-identity-core"]),
    ("trilby-runtime", &["trilby-config", "trilby-net"]),
    // The store implements part of etcd's API and must not depend on the format of jobs.
    (
        "trilby-scheduler-file-store",
        &["trilby-identity", "trilby-net", "trilby-proto"],
    ),
];

/// The only crates that may depend on `trilby-check`. Others would wait for all checks to compile.
const CHECK_USERS: [&str; 2] = ["trilby", "trilby-console"];

/// The tooling crate that runs commands and installs packages. The testing libraries build on it.
const PACKAGING: &str = "trilby-packaging";

/// The architectural layer of a crate. The crate's folder determines the layer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Layer<'m> {
    Library,
    /// A crate that belongs to a service. The value is the name of the service's folder.
    Service(&'m str),
    Cli,
    /// A crate in `lib/testing`. Product crates may use it only in their tests.
    Testing,
    Tooling,
}

/// The fields of `cargo metadata` that the rules need.
#[derive(Debug, Deserialize)]
pub(super) struct Metadata {
    packages: Vec<Package>,
    workspace_members: BTreeSet<String>,
    workspace_root: PathBuf,
    resolve: Resolve,
}

#[derive(Debug, Deserialize)]
struct Package {
    id: String,
    name: String,
    manifest_path: PathBuf,
}

#[derive(Debug, Deserialize)]
struct Resolve {
    nodes: Vec<Node>,
}

#[derive(Debug, Deserialize)]
struct Node {
    id: String,
    deps: Vec<Dependency>,
}

#[derive(Debug, Deserialize)]
struct Dependency {
    pkg: String,
    dep_kinds: Vec<Kind>,
}

#[derive(Debug, Deserialize)]
struct Kind {
    /// Kind of the dependency: `dev` or `build`. Absent for a normal dependency.
    kind: Option<String>,
}

/// The workspace's dependency graph, and the architectural layer of each workspace crate.
struct Graph<'m> {
    /// The normal dependencies of each package.
    edges: BTreeMap<&'m str, BTreeSet<&'m str>>,
    /// The dev-dependencies and build dependencies of each package.
    dev_edges: BTreeMap<&'m str, BTreeSet<&'m str>>,
    members: BTreeMap<&'m str, Layer<'m>>,
}

// === impl Layer ===

impl<'m> Layer<'m> {
    /// Returns the layer of a crate. `path` is relative to the workspace.
    fn of(path: &'m Path) -> Option<Self> {
        Some(match path.iter().next()?.to_str()? {
            _ if path.starts_with("lib/testing") => Self::Testing,
            "lib" | "config" | "crds" => Self::Library,
            "cli" => Self::Cli,
            "e2e" | "packaging" | "xtask" => Self::Tooling,
            service => Self::Service(service),
        })
    }

    /// Returns the rule that forbids a dependency on `other`, if there is one.
    fn forbids(self, other: Self) -> Option<&'static str> {
        match (self, other) {
            (Self::Tooling, _)
            | (_, Self::Library)
            | (Self::Cli, Self::Cli | Self::Service(_))
            | (Self::Testing, Self::Testing) => None,
            (_, Self::Testing) => Some("only a dev-dependency may name a testing library"),
            (Self::Testing, _) => Some("a testing library may depend only on libraries"),
            (Self::Library, _) => Some("a library may depend only on libraries"),
            (Self::Service(_), _) => (self != other)
                .then_some("a service may depend only on libraries and its own crates"),
            (Self::Cli, Self::Tooling) => Some("the CLI must not depend on test or build tooling"),
        }
    }

    /// Returns the rule that forbids a dev-dependency on `other`, if there is one.
    fn forbids_in_tests(self, other: Self) -> Option<&'static str> {
        match (self, other) {
            (Self::Testing, _) => self.forbids(other),
            (Self::Library | Self::Service(_) | Self::Cli, Self::Tooling) => {
                Some("tests must use lib/testing instead of the crates in e2e and xtask")
            }
            _ => None,
        }
    }
}

// === impl Metadata ===

impl Metadata {
    /// Returns one line for each dependency that violates a rule.
    pub(super) fn violations(&self) -> Vec<String> {
        Graph::of(self).violations()
    }

    /// Returns the name and the folder of each workspace crate.
    pub(super) fn folders(&self) -> impl Iterator<Item = (&str, &Path)> {
        self.own_packages()
            .filter_map(|package| Some((&*package.name, package.manifest_path.parent()?)))
    }

    fn own_packages(&self) -> impl Iterator<Item = &Package> {
        let packages = self.packages.iter();
        packages.filter(|package| self.workspace_members.contains(&package.id))
    }

    fn members(&self) -> BTreeMap<&str, Layer<'_>> {
        self.own_packages()
            .filter_map(|package| {
                let path = package
                    .manifest_path
                    .strip_prefix(&self.workspace_root)
                    .ok()?;
                Some((&*package.name, Layer::of(path)?))
            })
            .collect()
    }
}

// === impl Graph ===

impl<'m> Graph<'m> {
    fn of(metadata: &'m Metadata) -> Self {
        let names: BTreeMap<&str, &str> = metadata
            .packages
            .iter()
            .map(|package| (&*package.id, &*package.name))
            .collect();
        let name = |id: &'m str| names.get(id).copied().unwrap_or(id);
        let mut edges = BTreeMap::<_, BTreeSet<_>>::new();
        let mut dev_edges = edges.clone();
        for node in &metadata.resolve.nodes {
            for dependency in &node.deps {
                let is_normal = dependency.dep_kinds.iter().any(|kind| kind.kind.is_none());
                let edges = if is_normal {
                    &mut edges
                } else {
                    &mut dev_edges
                };
                let targets = edges.entry(name(&node.id)).or_default();
                targets.insert(name(&dependency.pkg));
            }
        }
        Self {
            edges,
            dev_edges,
            members: metadata.members(),
        }
    }

    fn violations(&self) -> Vec<String> {
        let mut violations = Vec::new();
        for (&member, &layer) in &self.members {
            if !member.starts_with("trilby") {
                violations.push(format!("{member}: package names must start with trilby-"));
            }
            for &dependency in self.edges.get(member).into_iter().flatten() {
                let rule = self.forbids(member, layer, dependency);
                violations.extend(rule.map(|rule| format!("{member} -> {dependency}: {rule}")));
            }
            for &dependency in self.dev_edges.get(member).into_iter().flatten() {
                let other = self.members.get(dependency);
                let rule = other.and_then(|&other| layer.forbids_in_tests(other));
                violations.extend(rule.map(|rule| format!("{member} -> {dependency}: {rule}")));
            }
            if is_pure(member) {
                let reached = self.reached(member, &IO).into_iter();
                violations.extend(
                    reached.map(|io| format!("{member} -> {io}: a core must not reach I/O")),
                );
            }
        }
        violations
    }

    /// Returns the rule that forbids this direct dependency, if there is one.
    fn forbids(&self, member: &str, layer: Layer<'_>, dependency: &str) -> Option<&'static str> {
        let Some(&other) = self.members.get(dependency) else {
            let needs_typed_errors = layer == Layer::Library || is_pure(member);
            return (dependency == "anyhow" && needs_typed_errors)
                .then_some("libraries and cores must return typed errors");
        };
        let allowed = RESTRICTED.iter().find(|(name, _)| *name == member);
        if allowed.is_some_and(|(_, allowed)| !allowed.contains(&dependency)) {
            return Some("the dependency is not on this crate's allowlist");
        }
        if dependency == "trilby-check" && layer == Layer::Cli && !CHECK_USERS.contains(&member) {
            return Some("only crates that run checks may depend on the checker");
        }
        if layer == Layer::Testing && dependency == PACKAGING {
            return None;
        }
        layer.forbids(other)
    }

    /// Returns those crates in `targets` that are direct or indirect dependencies of `start`.
    fn reached<'w>(&self, start: &str, targets: &[&'w str]) -> Vec<&'w str> {
        let mut seen = BTreeSet::new();
        let mut pending = vec![start];
        while let Some(name) = pending.pop() {
            let next = self.edges.get(name).into_iter().flatten().copied();
            pending.extend(next.filter(|name| seen.insert(*name)));
        }
        targets
            .iter()
            .copied()
            .filter(|name| seen.contains(name))
            .collect()
    }
}

fn is_pure(name: &str) -> bool {
    name.ends_with("-core") || PURE.contains(&name)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns the rule violations of a workspace with the given dependency `edges`. A workspace
    /// member is written as `folder/name`, and an external crate as `name`.
    fn violations(edges: &[(&str, &str)], kind: Option<&str>) -> Vec<String> {
        let ids: BTreeSet<&str> = edges.iter().flat_map(|(from, to)| [*from, *to]).collect();
        let node = |id: &&str| -> Value {
            let outgoing = edges.iter().filter(|(from, _)| from == id);
            let deps: Vec<Value> = outgoing
                .map(|(_, to)| json!({"pkg": to, "dep_kinds": [{"kind": kind}]}))
                .collect();
            json!({"id": id, "deps": deps})
        };
        let package = |id: &&str| {
            let name = id
                .rsplit_once('/')
                .map_or((*id).to_owned(), |(_, name)| format!("trilby-{name}"));
            json!({"id": id, "name": name, "manifest_path": format!("/w/{id}/Cargo.toml")})
        };
        let metadata = json!({
            "packages": ids.iter().map(package).collect::<Vec<_>>(),
            "workspace_root": "/w",
            "workspace_members": ids.iter().filter(|id| id.contains('/')).collect::<Vec<_>>(),
            "resolve": {"nodes": ids.iter().map(node).collect::<Vec<_>>()},
        });
        Graph::of(&serde_json::from_value(metadata).unwrap()).violations()
    }

    #[test]
    fn accepts_the_intended_layout() {
        let edges = [
            ("sentry/sentry", "sentry/sentry-core"),
            ("sentry/sentry", "tokio"),
            ("sentry/sentry", "anyhow"),
            ("sentry/sentry-core", "lib/model"),
            ("lib/runtime", "config/config"),
            ("cli/standalone", "sentry/sentry"),
            ("e2e/bench", "cli/standalone"),
            ("e2e/bench", "lib/testing/tools"),
            ("lib/testing/tools", "lib/testing/process"),
            ("lib/testing/process", "packaging/packaging"),
            ("lib/testing/process", "anyhow"),
        ];
        assert_eq!(violations(&edges, None), [""; 0]);
    }

    #[test]
    fn allows_tests_to_use_io_and_testing_libraries() {
        let edges = [
            ("sentry/sentry-core", "tokio"),
            ("lib/k8s", "lib/testing/fake-kube"),
        ];
        assert_eq!(violations(&edges, Some("dev")), [""; 0]);
    }

    #[test]
    fn reports_each_forbidden_development_dependency() {
        let forbidden = [
            ("sentry/sentry", "e2e/cluster"),
            ("lib/k8s", "e2e/cluster"),
            ("cli/check", "e2e/testbed"),
            ("lib/testing/process", "e2e/cluster"),
            ("lib/testing/process", "sentry/sentry"),
        ];
        for edge in forbidden {
            assert_eq!(violations(&[edge], Some("dev")).len(), 1, "{edge:?}");
        }
    }

    #[test]
    fn reports_io_that_a_core_reaches_indirectly() {
        let found = violations(&[("lib/model", "client"), ("client", "tokio")], None);
        assert_eq!(found, ["trilby-model -> tokio: a core must not reach I/O"]);
    }

    #[test]
    fn reports_each_forbidden_dependency() {
        let forbidden = [
            ("operator/operator-core", "injector/injector-core"),
            ("sentry/sentry", "cli/check"),
            ("sentry/sentry", "e2e/testbed"),
            ("sentry/sentry", "lib/testing/process"),
            ("lib/k8s", "lib/testing/fake-kube"),
            ("cli/check", "lib/testing/tools"),
            ("lib/testing/process", "scheduler/scheduler"),
            ("lib/testing/process", "e2e/cluster"),
            ("lib/k8s", "operator/operator"),
            ("cli/check", "e2e/cluster"),
            ("cli/connect", "cli/check"),
            ("crds/crds", "config/config"),
            ("lib/runtime", "lib/k8s"),
            ("scheduler/scheduler-file-store", "scheduler/scheduler-core"),
            ("sentry/sentry-core", "anyhow"),
            ("lib/identity", "anyhow"),
        ];
        for edge in forbidden {
            assert_eq!(violations(&[edge], None).len(), 1, "{edge:?}");
        }
    }
}
