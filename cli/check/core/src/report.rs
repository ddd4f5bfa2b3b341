//! All findings of one cluster, with what could not be looked at.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Serialize;
use trilby_diagnostics::{Reason, Severity};

use crate::checks::{BY_ASKING_PODS, Rule, roots_expire, rules};
use crate::facts::{Coverage, OPERATOR};
use crate::finding::{Findings, printable};
use crate::{Facts, Finding, ObjectKey, Source};

/// What was found out about a cluster, or about files.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// How the cluster is called, such as by its context.
    pub name: String,
    /// What it is.
    pub overview: Overview,
    /// The worst first, then by reason and object.
    pub findings: Vec<Finding>,
    /// What an annotation or a flag says does not matter.
    pub ignored: Vec<Ignored>,
    /// What could not be looked at. That is never a sign that all is well.
    pub not_read: Vec<UnreadSource>,
    /// What was looked for.
    pub checked: BTreeSet<Reason>,
}

/// A cluster in a few numbers.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    /// Version of Kubernetes, such as `1.34`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<String>,
    /// Version of the control plane.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub control_plane: Option<String>,
    /// How many apps have a sidecar, or could have one.
    pub apps: usize,
    /// When the last root certificate expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub roots_expire: Option<Timestamp>,
}

/// A finding that does not matter, and why.
#[derive(Clone, Debug, Serialize)]
pub struct Ignored {
    /// What was found.
    #[serde(flatten)]
    pub finding: Finding,
    /// In the words of whoever decided it; may be empty.
    pub because: String,
}

/// Something that could not be looked at.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UnreadSource {
    /// What: a kind as the API server calls it, or a file.
    pub source: String,
    /// Why.
    pub cause: String,
    /// What was not looked for, or not on all objects.
    pub not_checked: Vec<Reason>,
}

/// Looks for all that the facts allow. What `ignore` names does not matter, unless it is critical:
/// that can be said only at the object itself.
pub fn check(name: &str, facts: &Facts, ignore: &[Reason]) -> Report {
    let mut found = Findings::default();
    let possible = || rules(facts).filter(|rule| rule.is_possible(facts));
    possible().for_each(|rule| (rule.run)(facts, &mut found));
    let (mut findings, mut ignored) = (found.0, Vec::new());
    findings.sort_by(|one, other| order(one).cmp(&order(other)));
    findings.retain_mut(|finding| {
        finding.place = facts.places.get(&finding.object).cloned();
        let Some(because) = exception(facts, ignore, finding) else {
            return true;
        };
        let finding = finding.clone();
        ignored.push(Ignored { finding, because });
        false
    });
    Report {
        name: name.to_owned(),
        overview: Overview::of(facts),
        findings,
        ignored,
        not_read: gaps(facts),
        checked: possible().flat_map(|rule| rule.finds).copied().collect(),
    }
}

fn order(finding: &Finding) -> impl Ord {
    (Reverse(finding.severity), finding.reason, &finding.object)
}

/// Why a finding does not matter, if somebody says so.
fn exception(facts: &Facts, ignore: &[Reason], finding: &Finding) -> Option<String> {
    let name = finding.reason.name();
    let says = |key| facts.exceptions.get(key)?.of(name).map(str::to_owned);
    let by_object = says(&finding.object);
    if by_object.is_some() || finding.severity == Severity::Critical {
        return by_object;
    }
    let is_named = ignore.contains(&finding.reason);
    let by_flag = is_named.then(|| "--ignore".to_owned());
    says(&ObjectKey::of_namespace(&finding.object.namespace)).or(by_flag)
}

fn gaps(facts: &Facts) -> Vec<UnreadSource> {
    let gaps = facts.coverage.iter().filter_map(|(source, coverage)| {
        let Coverage::Unread(cause) = coverage else {
            return None;
        };
        let concerned = rules(facts).filter(|rule| rule.reads(*source));
        Some(gap(source.resource_type().plural, cause, concerned))
    });
    let pods = facts.pods_unreachable();
    let pods = pods.map(|cause| gap("answers of pods", cause, BY_ASKING_PODS.iter()));
    gaps.chain(pods).collect()
}

fn gap(source: &str, cause: &str, rules: impl Iterator<Item = &'static Rule>) -> UnreadSource {
    let reasons: BTreeSet<_> = rules.flat_map(|rule| rule.finds).copied().collect();
    UnreadSource {
        source: source.to_owned(),
        cause: printable(cause),
        not_checked: reasons.into_iter().collect(),
    }
}

// === impl Rule ===

impl Rule {
    /// Whether enough is known: something of what it checks, and all that it needs.
    fn is_possible(&self, facts: &Facts) -> bool {
        let is_known = |source: &Source| {
            let coverage = facts.coverage.get(source);
            matches!(coverage, Some(Coverage::Complete | Coverage::Partial))
        };
        let checks = self.checks.is_empty() || self.checks.iter().any(is_known);
        checks && self.needs.iter().all(|source| facts.is_complete(*source))
    }

    fn reads(&self, source: Source) -> bool {
        self.checks.contains(&source) || self.needs.contains(&source)
    }
}

// === impl Overview ===

impl Overview {
    fn of(facts: &Facts) -> Self {
        let mut operators = facts.services().filter(|it| it.name == OPERATOR);
        let version = facts.kubernetes;
        Self {
            kubernetes: version.map(|(major, minor)| format!("{major}.{minor}")),
            control_plane: operators.next().map(|it| printable(it.tag())),
            apps: facts.apps().len(),
            roots_expire: roots_expire(facts),
        }
    }
}

// === impl Report ===

impl Report {
    /// That of a cluster that can't be read at all.
    pub fn unreachable(name: &str, cause: &str) -> Self {
        let mut found = Findings::default();
        let cluster = ObjectKey::new("Cluster", "", name);
        found.add(Reason::ClusterUnreachable, &cluster, cause);
        Self {
            name: name.to_owned(),
            findings: found.0,
            ..Self::default()
        }
    }

    /// Whether the cluster could not be read at all.
    pub fn is_unreachable(&self) -> bool {
        let mut findings = self.findings.iter();
        findings.any(|it| it.reason == Reason::ClusterUnreachable)
    }

    /// Leaves out what is not about an object of a file.
    pub fn keep_files(&mut self) {
        self.findings.retain(|it| it.place.is_some());
        self.ignored.retain(|it| it.finding.place.is_some());
    }

    /// How many findings are of a severity.
    pub fn count(&self, severity: Severity) -> usize {
        let findings = self.findings.iter();
        findings.filter(|it| it.severity == severity).count()
    }
}
