//! Demo steps that use the scheduler: jobs, actor reminders and workflow timers.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use trilby_test_process::until;

use crate::{Apps, load};

/// Timeout for a sidecar to connect to all scheduler replicas and receive a job that is due.
const TIMEOUT: Duration = Duration::from_mins(1);
/// Duration of the workflow's timer. It is longer than a replacement pod needs to become ready.
const TIMER_SECONDS: u32 = 15;

/// Schedules a job and an actor reminder, and waits until both are delivered.
///
/// # Errors
/// Fails if the job or the reminder is not accepted or not delivered in time.
pub fn jobs(apps: &Apps<'_>) -> Result<String> {
    let name = format!("once-{}", std::process::id());
    let due = json!({"dueTime": "1s", "data": {"a": "b"}});
    post(apps, "front", &format!("/v1.0-alpha1/jobs/{name}"), &due)?;
    wait_for_event(apps, "front", &format!(r#""job":"{name}""#))?;
    let path = format!("/v1.0/actors/counter/reminded/reminders/{name}");
    post(apps, "back", &path, &json!({"dueTime": "1s"}))?;
    wait_for_event(apps, "back", &format!(r#""reminder":"{name}""#))?;
    Ok("both were scheduled 1 s ahead and reached their apps".to_owned())
}

/// Starts a workflow with a timer. While the timer is running, deletes the app's pod and a
/// scheduler pod.
///
/// # Errors
/// Fails if the workflow does not complete, or its first activity runs again.
pub fn workflow(apps: &Apps<'_>) -> Result<String> {
    apps.travel()?;
    let name = format!("trip-{}", std::process::id());
    let start = format!("/v1.0/workflows/dapr/trip/start?instanceID={name}");
    post(apps, "travel", &start, &json!(TIMER_SECONDS))?;
    let activity = |which| format!(r#""activity":"{which}","workflow":"{name}""#);
    let timer = format!(r#""timer":"set","workflow":"{name}""#);
    let first = wait_for_event(apps, "travel", &timer)?;
    for (kube, pod) in [
        (apps.kube, &*first),
        (&apps.kube.control_plane(), "dapr-scheduler-server-0"),
    ] {
        kube.run(&["delete", "pod", pod, "--grace-period=1"])?;
    }
    let second = wait_for_event(apps, "travel", &activity("end"))?;
    let received = apps.kube.call(&second, "received", None)?;
    ensure!(
        !received.contains(&activity("begin")),
        "the workflow restarted from the beginning: {received}"
    );
    Ok(format!("started in pod {first}, completed in pod {second}"))
}

/// Makes an app send a POST request to its daprd, and retries until the request succeeds.
///
/// # Errors
/// Fails if no attempt succeeds within a minute. The error includes the last failure.
pub fn post(apps: &Apps<'_>, app: &str, path: &str, body: &Value) -> Result<()> {
    let request = json!({"urls": [path], "body": body.to_string(), "rate": 1, "seconds": 1});
    let mut last_failure = Value::Null;
    let result = until(&format!("POST {path} succeeds"), TIMEOUT, || {
        let mut outcome = load::run(apps, app, &request)?;
        last_failure = outcome["failures"].take();
        Ok((outcome["failed"] == 0).then_some(()))
    });
    result.with_context(|| last_failure.to_string())
}

/// Waits until a pod of the app has received an event that contains `text`, and returns the pod's
/// name.
///
/// The pod does not have to be ready. A new pod receives jobs before the kubelet has probed it. A
/// deleted pod receives jobs until its shutdown delay has passed.
///
/// # Errors
/// Fails if no pod receives the event within a minute.
pub fn wait_for_event(apps: &Apps<'_>, app: &str, text: &str) -> Result<String> {
    until(&format!("{app} receives {text}"), TIMEOUT, || {
        let pods = apps.kube.pods(&format!("app={app}"))?;
        let mut names = pods
            .iter()
            .filter_map(|pod| pod["metadata"]["name"].as_str());
        let received = |pod| apps.kube.call(pod, "received", None);
        let found = names.find(|pod| received(pod).is_ok_and(|events| events.contains(text)));
        Ok(found.map(str::to_owned))
    })
}
