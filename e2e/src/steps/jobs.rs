//! What the scheduler does: jobs, reminders, and the timers of workflows.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use trilby_cluster::until;

use crate::{Apps, load};

/// Until a sidecar is connected to all replicas of the scheduler, and something due has come.
const SOON: Duration = Duration::from_mins(1);
/// Longer than it takes until another pod of the application is ready.
const TIMER_SECONDS: u32 = 15;

/// Sets a job and a reminder, and waits until both have come.
///
/// # Errors
/// If one does not come.
pub fn jobs(apps: &Apps<'_>) -> Result<String> {
    let name = format!("once-{}", std::process::id());
    let due = json!({"dueTime": "1s", "data": {"a": "b"}});
    post(apps, "front", &format!("/v1.0-alpha1/jobs/{name}"), &due)?;
    told(apps, "front", &format!(r#""job":"{name}""#))?;
    let path = format!("/v1.0/actors/counter/reminded/reminders/{name}");
    post(apps, "back", &path, &json!({"dueTime": "1s"}))?;
    told(apps, "back", &format!(r#""reminder":"{name}""#))?;
    Ok("both due after a second, and delivered".to_owned())
}

/// Has the application's pod and one of the scheduler deleted while the timer of a workflow runs.
///
/// # Errors
/// If the workflow does not end, or something in it is done twice.
pub fn workflow(apps: &Apps<'_>) -> Result<String> {
    apps.travel()?;
    let name = format!("trip-{}", std::process::id());
    let start = format!("/v1.0/workflows/dapr/trip/start?instanceID={name}");
    post(apps, "travel", &start, &json!(TIMER_SECONDS))?;
    let activity = |which| format!(r#""activity":"{which}","workflow":"{name}""#);
    let timer = format!(r#""timer":"set","workflow":"{name}""#);
    let first = told(apps, "travel", &timer)?;
    for (kube, pod) in [
        (apps.kube, &*first),
        (&apps.kube.control_plane(), "dapr-scheduler-server-0"),
    ] {
        kube.run(&["delete", "pod", pod, "--grace-period=1"])?;
    }
    let second = told(apps, "travel", &activity("end"))?;
    let received = apps.kube.call(&second, "received", None)?;
    ensure!(
        !received.contains(&activity("begin")),
        "the workflow began anew: {received}"
    );
    Ok(format!("begun in {first}, ended in {second}"))
}

/// Has an application post to its daprd, until that is taken.
///
/// # Errors
/// If it is not taken within a minute; the message says why.
pub fn post(apps: &Apps<'_>, app: &str, path: &str, body: &Value) -> Result<()> {
    let order = json!({"urls": [path], "body": body.to_string(), "rate": 1, "seconds": 1});
    let mut refusal = Value::Null;
    let taken = until(&format!("{path} is taken"), SOON, || {
        let mut outcome = load::run(apps, app, &order)?;
        refusal = outcome["failures"].take();
        Ok((outcome["failed"] == 0).then_some(()))
    });
    taken.with_context(|| refusal.to_string())
}

/// Waits until the application was told something, and returns the name of the pod. That need not be ready: a
/// new one takes jobs before the kubelet has probed it, a deleted one until its shutdown delay has passed.
///
/// # Errors
/// If that takes more than a minute.
pub fn told(apps: &Apps<'_>, app: &str, what: &str) -> Result<String> {
    until(&format!("{app} is told {what}"), SOON, || {
        let pods = apps.kube.pods(&format!("app={app}"))?;
        let mut names = pods
            .iter()
            .filter_map(|pod| pod["metadata"]["name"].as_str());
        let received = |pod| apps.kube.call(pod, "received", None);
        let told = names.find(|pod| received(pod).is_ok_and(|it| it.contains(what)));
        Ok(told.map(str::to_owned))
    })
}
