//! Runs the checks and builds the report, which lists the findings and the sources that could not
//! be read.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Serialize;
use trilby_diagnostics::{Reason, Severity};

use crate::checks::{PROBE_RULES, Rule, roots_expire, rules};
use crate::facts::{Coverage, OPERATOR};
use crate::finding::{Findings, printable};
use crate::{FactSource, Facts, Finding, Move, ObjectKey};

/// The result of checking a cluster or a set of manifest files.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The name of the cluster, such as its kubeconfig context.
    pub name: String,
    /// A summary of the cluster.
    pub overview: Overview,
    /// The findings, sorted by descending severity, then by reason and object.
    pub findings: Vec<Finding>,
    /// The findings that an annotation or `--ignore` suppresses.
    pub ignored: Vec<Ignored>,
    /// The sources that could not be read. Their objects may have problems that are not reported.
    pub not_read: Vec<UnreadSource>,
    /// The types of findings that the checks looked for.
    pub checked: BTreeSet<Reason>,
    /// The result of [`crate::moves()`]. [`check`] leaves it empty, because the console does not use it.
    pub moves: Vec<Move>,
}

/// A summary of a cluster: versions, number of apps and certificate expiry.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    /// Version of Kubernetes, such as `1.34`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<String>,
    /// Version of the control plane.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub control_plane: Option<String>,
    /// The number of apps that have a sidecar or have injection enabled.
    pub apps: usize,
    /// The time at which the last root certificate expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub roots_expire: Option<Timestamp>,
}

/// A suppressed finding and the justification for ignoring it.
#[derive(Clone, Debug, Serialize)]
pub struct Ignored {
    /// The suppressed finding.
    #[serde(flatten)]
    pub finding: Finding,
    /// The justification from the annotation, which may be empty. If the `--ignore` flag suppressed
    /// the finding, this is the text `--ignore`.
    pub because: String,
}

/// A source that could not be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UnreadSource {
    /// The plural name of a Kubernetes resource, the path of a file, or `pod endpoints`.
    pub source: String,
    /// The error message.
    pub cause: String,
    /// The types of findings that may be missing, because their checks were skipped or did not
    /// cover all objects.
    pub not_checked: Vec<Reason>,
}

/// Runs every check for which the facts are sufficient, and returns the report.
///
/// A finding is suppressed if its reason is in `ignore` and its severity is not critical. Only an
/// annotation on the affected object can suppress a critical finding.
pub fn check(name: &str, facts: &Facts, ignore: &[Reason]) -> Report {
    let mut found = Findings::default();
    let possible = || rules(facts).filter(|rule| rule.is_possible(facts));
    possible().for_each(|rule| (rule.run)(facts, &mut found));
    let mut findings = found.0;
    let mut ignored = Vec::new();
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
        moves: Vec::new(),
    }
}

fn order(finding: &Finding) -> impl Ord {
    (Reverse(finding.severity), finding.reason, &finding.object)
}

/// Returns the justification if an annotation or `ignore` suppresses the finding.
fn exception(facts: &Facts, ignore: &[Reason], finding: &Finding) -> Option<String> {
    let name = finding.reason.name();
    let justification = |key| facts.exceptions.get(key)?.of(name).map(str::to_owned);
    let by_object = justification(&finding.object);
    if by_object.is_some() || finding.severity == Severity::Critical {
        return by_object;
    }
    let is_named = ignore.contains(&finding.reason);
    let by_flag = is_named.then(|| "--ignore".to_owned());
    justification(&ObjectKey::of_namespace(&finding.object.namespace)).or(by_flag)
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
    let pods = pods.map(|cause| gap("pod endpoints", cause, PROBE_RULES.iter()));
    let secrets = facts.unread_secret().map(|cause| UnreadSource {
        not_checked: vec![Reason::SecretNotFound, Reason::SecretKeyNotFound],
        ..gap("secrets", cause, std::iter::empty())
    });
    let workflows = facts.unread_workflows.as_ref().map(|cause| UnreadSource {
        not_checked: vec![Reason::WorkflowStalled],
        ..gap("workflows", cause, std::iter::empty())
    });
    gaps.chain(pods).chain(secrets).chain(workflows).collect()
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
    /// Returns true if the rule can run. Every source in `needs` must be completely read. If
    /// `checks` is not empty, at least one of its sources must be known.
    fn is_possible(&self, facts: &Facts) -> bool {
        let is_known = |source: &FactSource| {
            let coverage = facts.coverage.get(source);
            matches!(coverage, Some(Coverage::Complete | Coverage::Partial))
        };
        let checks = self.checks.is_empty() || self.checks.iter().any(is_known);
        checks && self.needs.iter().all(|source| facts.is_complete(*source))
    }

    fn reads(&self, source: FactSource) -> bool {
        self.checks.contains(&source) || self.needs.contains(&source)
    }
}

// === impl Overview ===

impl Overview {
    fn of(facts: &Facts) -> Self {
        let mut operators = facts.services().filter(|service| service.name == OPERATOR);
        let version = facts.kubernetes;
        Self {
            kubernetes: version.map(|(major, minor)| format!("{major}.{minor}")),
            control_plane: operators.next().map(|operator| printable(operator.tag())),
            apps: facts.apps().len(),
            roots_expire: roots_expire(facts),
        }
    }
}

// === impl Report ===

impl Report {
    /// Creates the report for a cluster that could not be read at all.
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

    /// Returns true if the cluster could not be read at all.
    pub fn is_unreachable(&self) -> bool {
        let mut findings = self.findings.iter();
        findings.any(|finding| finding.reason == Reason::ClusterUnreachable)
    }

    /// Keeps only the findings and the moves that concern objects from manifest files.
    pub fn keep_files(&mut self, facts: &Facts) {
        let is_declared = |key: &ObjectKey| facts.places.contains_key(key);
        self.moves
            .retain(|app| app.workloads.iter().any(is_declared));
        self.findings.retain(|finding| finding.place.is_some());
        self.ignored
            .retain(|ignored| ignored.finding.place.is_some());
    }

    /// Returns the number of findings with the given severity.
    pub fn count(&self, severity: Severity) -> usize {
        let findings = self.findings.iter();
        findings
            .filter(|finding| finding.severity == severity)
            .count()
    }
}
