//! Generates the tables of `docs/reference/privileges.md` from the rendered RBAC objects of Trilby's
//! chart and of Dapr's.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    process::Command,
};

use serde_json::Value;
use trilby_test_process::output;
use trilby_test_tools::DaprRelease;

use crate::chart::{ALL_WORKLOADS, named, objects, of_kind, parsed, workspace};

const HEAD: &str = include_str!("privileges.txt");
/// The order in which verbs are listed. Other verbs come first.
const VERBS: [&str; 7] = [
    "get", "list", "watch", "create", "update", "patch", "delete",
];

/// The verbs that a chart allows for each account and resource.
type Grants = BTreeMap<Grant, BTreeSet<String>>;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Grant {
    account: String,
    scope: &'static str,
    /// The resource with its API group, and the object's name if the rule has one.
    resource: String,
}

/// Set `UPDATE_EXPECT=1` to regenerate the page.
#[test]
#[ignore = "needs Helm"]
fn list_of_privileges_is_up_to_date() {
    let mut helm = Command::new(workspace().join(".cache/bin/helm"));
    helm.args(["template", "dapr", "--namespace", "dapr-system"]);
    helm.arg(DaprRelease::Baseline.module(&workspace()).unwrap().chart());
    let dapr = grants(&parsed(&output(&mut helm).unwrap()));
    let page = page(
        &grants(&objects(&[])),
        &grants(&objects(&[ALL_WORKLOADS])),
        &dapr,
    );
    expect_test::expect_file![workspace().join("docs/reference/privileges.md")].assert_eq(&page);
}

/// Pod specs can contain passwords, and only services that watch pods need them.
#[test]
#[ignore = "needs Helm"]
fn the_injector_cannot_read_pods_or_change_a_spec() {
    let grants = grants(&objects(&[ALL_WORKLOADS]));
    let own = grants
        .iter()
        .filter(|(grant, _)| grant.account == "dapr-injector");
    for (Grant { resource, .. }, verbs) in own {
        assert!(!resource.starts_with("`pods"), "{resource}");
        let only_reads = verbs.iter().all(|verb| VERBS[..3].contains(&verb.as_str()));
        let is_confined = resource.contains("/status") || resource.contains("webhook");
        assert!(only_reads || is_confined, "{resource}");
    }
}

fn page(default: &Grants, all: &Grants, dapr: &Grants) -> String {
    let mut page = HEAD.to_owned();
    let rows: BTreeSet<_> = default
        .keys()
        .chain(all.keys())
        .chain(dapr.keys())
        .collect();
    let rows: Vec<_> = rows.into_iter().collect();
    for rows in rows.chunk_by(|one, other| one.account == other.account) {
        write!(page, "\n### `{}`\n\n", rows[0].account).unwrap();
        page.push_str("| Resource | Scope | Trilby | Added by optional features | Dapr |\n");
        page.push_str("|---|---|---|---|---|\n");
        for &row in rows {
            let [default, all, dapr] =
                [default, all, dapr].map(|grants| grants.get(row).cloned().unwrap_or_default());
            let verbs = [&default, &(&all - &default), &dapr].map(list).join(" | ");
            writeln!(page, "| {} | {} | {verbs} |", row.resource, row.scope).unwrap();
        }
    }
    page
}

fn list(verbs: &BTreeSet<String>) -> String {
    let mut verbs: Vec<_> = verbs.iter().map(String::as_str).collect();
    verbs.sort_by_key(|verb| VERBS.iter().position(|known| known == verb));
    verbs.join(", ")
}

fn grants(objects: &[Value]) -> Grants {
    let mut grants = Grants::new();
    for (kind, scope) in [
        ("ClusterRoleBinding", "Cluster"),
        ("RoleBinding", "Namespace"),
    ] {
        for binding in of_kind(objects, kind) {
            let role = &binding["roleRef"];
            let role = named(objects, text(&role["kind"]), text(&role["name"]));
            for subject in items(&binding["subjects"]) {
                for (resource, verbs) in items(&role["rules"]).flat_map(resources) {
                    let account = text(&subject["name"]).to_owned();
                    let grant = Grant {
                        account,
                        scope,
                        resource,
                    };
                    let verbs = items(verbs).map(|verb| text(verb).to_owned());
                    grants.entry(grant).or_default().extend(verbs);
                }
            }
        }
    }
    grants
}

/// Returns each resource of a rule with the rule's verbs.
fn resources(rule: &Value) -> Vec<(String, &Value)> {
    let names = items(&rule["resourceNames"]).map(|name| format!(" named `{}`", text(name)));
    let mut names: Vec<_> = names.collect();
    if names.is_empty() {
        names.push(String::new());
    }
    let mut resources = Vec::new();
    for group in items(&rule["apiGroups"]).map(text) {
        let group = if group.is_empty() {
            String::new()
        } else {
            format!(" ({group})")
        };
        for resource in items(&rule["resources"]).map(text) {
            let row = |name| (format!("`{resource}`{group}{name}"), &rule["verbs"]);
            resources.extend(names.iter().map(row));
        }
    }
    resources
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}
