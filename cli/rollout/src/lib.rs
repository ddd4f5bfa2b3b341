//! `trilby rollout`: plans, shows and controls sidecar rollouts.

mod controller;
mod flags;
mod plan;
mod read;
mod status;
mod text;

use anyhow::{Context, Result, ensure};
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};
use trilby_crds::sidecar_rollout::{NAME, Phase, SidecarRollout};

use flags::Command;
pub use flags::Flags;
use read::{find, get};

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
        Command::Status { wait } => status::show(&client, &api, flags, *wait).await,
        Command::Pause => control(&api, flags, pause).await,
        Command::Resume => control(&api, flags, resume).await,
        Command::Abort => control(&api, flags, abort).await,
    }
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
    flags.output.print(&rollout.spec, &format!("{effect}\n"))
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "`control` takes changes that can fail"
)]
fn pause(_: &SidecarRollout) -> Result<Change> {
    let effect = "Paused. Restarts in progress continue, and no further restart begins.\n\
         Warning: until you run `trilby rollout resume`, workloads also do not restart when their \
         root certificates are about to expire.";
    Ok((json!({"paused": true}), effect.to_owned()))
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "`control` takes changes that can fail"
)]
fn resume(rollout: &SidecarRollout) -> Result<Change> {
    let status = rollout.status.clone().unwrap_or_default();
    let mut spec = json!({"paused": false});
    // An abort that is paused or halted continues. It must not turn into a rollout of the image.
    if !matches!(status.phase, Phase::Paused | Phase::Halted) {
        spec["abortedImage"] = Value::Null;
    }
    let is_retry = match status.phase {
        Phase::Halted | Phase::Aborted => true,
        Phase::Paused => false,
        Phase::Waiting | Phase::Progressing | Phase::Complete => !status.excluded.is_empty(),
    };
    if !is_retry {
        return Ok((spec, "Resumed.".to_owned()));
    }
    spec["attempt"] = next_attempt(rollout).into();
    let effect = "Resumed. One workload restarts first, and the failed restarts are retried.";
    Ok((spec, effect.to_owned()))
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
    // An earlier pause or halt must not hold up the way back.
    let spec =
        json!({"abortedImage": status.image, "paused": false, "attempt": next_attempt(rollout)});
    Ok((spec, effect))
}

const fn next_attempt(rollout: &SidecarRollout) -> i32 {
    rollout.spec.attempt.wrapping_add(1)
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
            attempt(json!({"attempt": 4}), json!({"phase": "Halted"})),
            Some(5)
        );
    }

    #[test]
    fn resume_continues_an_interrupted_abort() {
        let ends_abort = |phase: &str| {
            let rollout = rollout(&json!({"abortedImage": "new"}), &json!({"phase": phase}));
            resume(&rollout).unwrap().0.get("abortedImage").is_some()
        };
        let phases = ["Paused", "Halted", "Aborted"];
        assert_eq!(phases.map(ends_abort), [false, false, true]);
    }

    #[test]
    fn completed_rollout_cannot_be_aborted() {
        let abort = |default| {
            abort(&rollout(
                &json!({}),
                &json!({"image": "new", "defaultImage": default}),
            ))
        };
        assert_eq!(
            abort("old").unwrap().0,
            json!({"abortedImage": "new", "paused": false, "attempt": 1})
        );
        assert!(
            abort("new")
                .unwrap_err()
                .to_string()
                .contains("helm rollback")
        );
    }
}
