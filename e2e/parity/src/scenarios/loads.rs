//! Scenarios with activities that run for a long time.

use anyhow::Result;
use serde_json::{Value, json};

use super::KIB;
use crate::{outcome::Outcome, run::Run};

fn blocking(name: &str, count: usize, width: usize) -> Value {
    json!({"name": name, "count": count, "width": width, "size": 200 * KIB, "blocks": true})
}

/// Starts `count` workflows with `width` parallel activities that block, and then a small workflow.
/// Whatever has not run before the activities are released counts as lost.
pub(super) async fn long_activities(run: &mut Run, count: usize, width: usize) -> Result<Outcome> {
    let activities = count * width;
    run.submit("workflows", blocking("long", count, width))
        .await?;
    run.wait_until(|outcome| outcome.ran >= activities).await?;
    run.submit("workflows", json!({"name": "small", "count": 1}))
        .await?;
    // The small workflow records its activity and its end.
    let expected = activities + 2;
    let blocked = run.wait_until(|outcome| outcome.ran >= expected).await?;
    run.release_activities()?;
    let mut outcome = run.finish().await?;
    outcome.lost += expected.saturating_sub(blocked.ran);
    outcome.duration = blocked.duration;
    Ok(outcome)
}

/// Starts fan-outs of 1 MiB in small batches until 60 MiB were requested, and then lets all of them
/// finish.
pub(super) async fn growing_backlog(run: &mut Run) -> Result<Outcome> {
    const WIDTH: usize = 5;
    for batch in 0..12 {
        let name = format!("batch{batch}");
        run.submit("workflows", blocking(&name, 5, WIDTH)).await?;
        run.wait_until(|outcome| outcome.ran >= outcome.lost * WIDTH)
            .await?;
    }
    run.release_activities()?;
    run.finish().await
}
