//! `trilby rollout`: plans, shows and controls sidecar rollouts.

mod flags;
mod plan;
mod status;
mod text;

use std::io::{self, Write};

use anyhow::{Context, Result, ensure};
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde::Serialize;
use serde_json::{Value, json};
use trilby_check::ignore_closed_pipe;
use trilby_crds::sidecar_rollout::{NAME, Phase, SidecarRollout};
use trilby_k8s::is_missing;

pub use flags::Flags;
use flags::{Command, Output};

/// Runs a subcommand, and returns the exit code.
///
/// # Errors
/// Fails if the cluster is unreachable, rollouts are disabled, or the rollout's phase does not allow
/// the subcommand.
///
/// # Panics
/// Panics if the async runtime cannot be created.
#[tokio::main(flavor = "current_thread")]
pub async fn run(flags: &Flags) -> Result<u8> {
    let client = flags.cluster.client().await?;
    let api = Api::namespaced(client.clone(), &flags.namespace);
    match &flags.command {
        Command::Plan { image } => {
            plan::show(&client, flags, find(&api).await?, image.as_deref()).await
        }
        Command::Status { wait } => status::show(&api, flags, *wait).await,
        Command::Pause => control(&api, flags, pause).await,
        Command::Resume => control(&api, flags, resume).await,
        Command::Abort => control(&api, flags, abort).await,
    }
}

/// Returns the rollout, or `None` if it or its CRD does not exist.
async fn find(api: &Api<SidecarRollout>) -> Result<Option<SidecarRollout>> {
    match api.get(NAME).await {
        Err(error) if is_missing(&error) => Ok(None),
        found => found.map(Some).context("failed to read the SidecarRollout"),
    }
}

async fn get(api: &Api<SidecarRollout>, flags: &Flags) -> Result<SidecarRollout> {
    find(api).await?.with_context(|| {
        format!(
            "namespace {} has no SidecarRollout; if it was just deleted, try again. Otherwise, set the \
             Helm value global.sidecarRollouts.enabled, or select \
             the control plane's namespace with --namespace",
            flags.namespace
        )
    })
}

/// A change of the rollout's spec, and a sentence that describes its effect.
type Change = (Value, String);

async fn control(
    api: &Api<SidecarRollout>,
    flags: &Flags,
    change: fn(&SidecarRollout) -> Result<Change>,
) -> Result<u8> {
    let (spec, effect) = change(&get(api, flags).await?)?;
    let patched = api
        .patch(
            NAME,
            &PatchParams::default(),
            &Patch::Merge(json!({"spec": spec})),
        )
        .await;
    let rollout = patched.context("failed to update the SidecarRollout")?;
    print(flags, &rollout.spec, &format!("{effect}\n"))
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "`control` takes changes that can fail"
)]
fn pause(_: &SidecarRollout) -> Result<Change> {
    let effect =
        "Paused. Restarts in progress continue, and no further workload gets the new image.";
    Ok((json!({"paused": true}), effect.to_owned()))
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "`control` takes changes that can fail"
)]
fn resume(rollout: &SidecarRollout) -> Result<Change> {
    let mut spec = json!({"paused": false, "abortedImage": null});
    let status = rollout.status.clone().unwrap_or_default();
    let has_failed = status.failure.is_some() || status.phase == Phase::Aborted;
    if has_failed || (!rollout.spec.paused && !status.excluded.is_empty()) {
        spec["attempt"] = rollout.spec.attempt.wrapping_add(1).into();
        return Ok((
            spec,
            "Resumed. The rollout starts again with a canary.".to_owned(),
        ));
    }
    Ok((spec, "Resumed.".to_owned()))
}

fn abort(rollout: &SidecarRollout) -> Result<Change> {
    let status = rollout.status.clone().unwrap_or_default();
    ensure!(
        status.image != status.default_image,
        "no previous image is recorded, because the rollout is complete or was enabled with this \
         image; to return to an earlier image, run `helm rollback`"
    );
    let effect = format!(
        "Aborted. Updated workloads return to {}, each in its maintenance window.",
        status.default_image
    );
    Ok((json!({"abortedImage": status.image}), effect))
}

/// Prints `value` or `text`, depending on the output format. Returns exit code 0.
fn print(flags: &Flags, value: &impl Serialize, text: &str) -> Result<u8> {
    let printed = match flags.output {
        Output::Text => text.to_owned(),
        Output::Json => serde_json::to_string_pretty(value)? + "\n",
    };
    ignore_closed_pipe(io::stdout().write_all(printed.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rollout(spec: &Value, status: &Value) -> SidecarRollout {
        serde_json::from_value(json!({"spec": spec, "status": status})).unwrap_or_default()
    }

    #[test]
    fn resume_starts_a_new_attempt_only_after_a_failure() {
        let attempt =
            |spec, status| resume(&rollout(&spec, &status)).unwrap().0["attempt"].as_i64();
        assert_eq!(
            attempt(json!({"paused": true}), json!({"phase": "Paused"})),
            None
        );
        assert_eq!(
            attempt(json!({"attempt": 4}), json!({"failure": {}})),
            Some(5)
        );
    }

    #[test]
    fn completed_rollout_cannot_be_aborted() {
        let abort = |default| {
            abort(&rollout(
                &json!({}),
                &json!({"image": "new", "defaultImage": default}),
            ))
        };
        assert_eq!(abort("old").unwrap().0, json!({"abortedImage": "new"}));
        assert!(
            abort("new")
                .unwrap_err()
                .to_string()
                .contains("helm rollback")
        );
    }
}
