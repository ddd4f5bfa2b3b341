//! Checks that sidecars get security fixes.

use trilby_crds::sidecar_rollout::Phase;
use trilby_diagnostics::Reason::{SidecarRolloutHalted, SidecarVulnerable};

use super::sidecars::{outdated_remedy, pin, releases, with_pinned_pods};
use crate::finding::Findings;
use crate::{Facts, vulnerabilities};

pub(super) fn halted(facts: &Facts, findings: &mut Findings) {
    for (key, status) in facts
        .rollouts()
        .filter(|(_, status)| status.phase == Phase::Halted)
    {
        let message = format!(
            "the rollout of {} halted at {}",
            status.image, status.message
        );
        // The message names a workload of another namespace.
        findings
            .add(SidecarRolloutHalted, key, message)
            .reveals_other_namespaces = true;
    }
}

pub(super) fn vulnerable(facts: &Facts, findings: &mut Findings) {
    let annotated = with_pinned_pods(facts);
    for (owner, release) in releases(facts) {
        let known: Vec<_> = vulnerabilities::of(release).collect();
        let Some(fixed) = known.iter().map(|(_, fixed)| fixed).max() else {
            continue;
        };
        let summaries: Vec<&str> = known.iter().map(|(summary, _)| *summary).collect();
        let message = format!(
            "daprd {release} lacks the security fixes of {fixed}: {}",
            summaries.join("; ")
        );
        let finding = findings.add(SidecarVulnerable, owner, message);
        // Neither a restart nor a rollout changes a pinned image.
        let pin = pin(facts, owner, release, annotated.contains(owner));
        if pin.is_some() {
            finding.remedy = outdated_remedy(owner, pin).into();
        }
    }
}
