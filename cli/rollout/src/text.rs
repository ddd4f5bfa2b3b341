//! Formats plans and statuses for people.

use trilby_crds::sidecar_rollout::{Phase, SidecarRolloutStatus, WorkloadNote};
use trilby_rollouts_core::Plan;

pub(crate) fn plan(image: &str, plan: &Plan) -> String {
    let restarts = [
        section("Canary", plan.canary.iter().map(ToString::to_string)),
        section(
            "After the canary",
            plan.following.iter().map(ToString::to_string),
        ),
    ];
    let head = format!("Image:       {image}\nUp to date:  {}\n", plan.updated);
    let notes = [
        notes("Waiting", &plan.waiting),
        notes("Skipped", &plan.skipped),
    ];
    let has_no_canary = plan.canary.is_none() && plan.waiting.is_empty() && plan.updated == 0;
    let effect = if plan.skipped.is_empty() {
        "new pods get this image without a test"
    } else {
        "the rollout waits, and new pods keep the previous image"
    };
    let warning =
        has_no_canary.then(|| format!("\nWarning: no workload can be the canary, so {effect}.\n"));
    [head]
        .into_iter()
        .chain(restarts)
        .chain(notes)
        .chain(warning)
        .collect()
}

pub(crate) fn status(status: &SidecarRolloutStatus) -> String {
    let counts = status.workloads;
    let head = format!(
        "Phase:      {} ({})\nImage:      {}\nDefault:    {}\nWorkloads:  {} updated, {} remaining, {} skipped\n",
        status.phase,
        status.message,
        status.image,
        status.default_image,
        counts.updated,
        counts.remaining,
        counts.skipped
    );
    let restarts = restarts(status);
    let advice = match status.phase {
        Phase::Halted => {
            "\nFix the cause and run `trilby rollout resume`, or run `helm rollback`.\n"
        }
        Phase::Aborted => {
            "\nRun `helm rollback` to keep the previous image, or `trilby rollout resume` to try again.\n"
        }
        Phase::Complete if !status.excluded.is_empty() => {
            "\nTo retry the restarts that did not work, run `trilby rollout resume`.\n"
        }
        _ => "",
    };
    let restarting = section("Restarting", restarts.lines().map(str::to_owned));
    let scope = if status.image.is_empty() && status.observed_generation.is_some() {
        "Sidecar rollouts are disabled. The controller only renews root certificates.\n\n"
    } else {
        ""
    };
    [
        scope,
        &head,
        &restarting,
        &notes("Not restarted", &status.held),
        advice,
    ]
    .concat()
}

/// Returns one line for each restart in progress.
pub(crate) fn restarts(status: &SidecarRolloutStatus) -> String {
    let lines = status
        .restarts
        .iter()
        .map(|restart| format!("{:<12} {}", restart.step.to_string(), restart.workload));
    lines.collect::<Vec<_>>().join("\n")
}

fn notes(title: &str, notes: &[WorkloadNote]) -> String {
    section(
        title,
        notes
            .iter()
            .map(|note| format!("{}: {} ({})", note.workload, note.message, note.reason)),
    )
}

/// Returns a title with indented lines, or an empty string if there are no lines.
fn section(title: &str, lines: impl Iterator<Item = String>) -> String {
    let lines: Vec<String> = lines.collect();
    if lines.is_empty() {
        return String::new();
    }
    format!("\n{title}:\n  {}\n", lines.join("\n  "))
}
