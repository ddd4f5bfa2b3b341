//! Ends the load, reports the figures of a run, and finds its problems.

use std::{thread, time::Duration};

use anyhow::Result;
use jiff::Timestamp;
use trilby_e2e::{Kube, pod, shop::Counts};
use trilby_test_process::{summary, usage};

use crate::{
    CERTIFICATE_MINUTES,
    changes::{LASTING_APP, Stage},
    probe,
    samples::Samples,
    timeline::Timeline,
};

/// The largest share of requests that may fail. Without a limit, a shop that accepts nothing would
/// lose nothing.
const MAX_FAILED_SHARE: f64 = 0.02;
/// The most CPU that a service may use without load, in cores.
const MAX_IDLE_CPU: f64 = 0.02;
const IDLE_PERIOD: Duration = Duration::from_mins(1);

/// Reports the figures of a run whose load lasted for `minutes`, and returns its problems.
pub(crate) fn report(
    stage: &Stage<'_>,
    timeline: &Timeline,
    samples: &Samples,
    minutes: u64,
) -> Result<Vec<String>> {
    let kube = stage.install.kube;
    summary::table("resources", samples.table());
    let lost = stage.customers.finish().err();
    let counts = stage.customers.counts()?;
    print_failures(timeline, &counts)?;
    summary::table("changes", timeline.table(&counts.failures));
    let renewals = renewals(kube)?;
    let verdict = if lost.is_none() {
        "None was"
    } else {
        "Some were"
    };
    summary::outcome(format!(
        "In {minutes} minutes, the shop accepted {} orders and {} jobs. {verdict} lost. A sidecar \
         renewed its certificate {renewals} times.",
        counts.orders, counts.coupons
    ));

    let mut problems = Vec::from_iter(lost.map(|error| format!("{error:#}")));
    if u64::try_from(renewals)? < minutes / CERTIFICATE_MINUTES {
        problems.push(format!(
            "a sidecar renewed its certificate only {renewals} times"
        ));
    }
    problems.extend(too_many_failures(&counts)?);
    problems.extend(timeline.problems(&counts.failures));
    problems.extend(samples.problems());
    problems.extend(busy_loops(kube)?);
    Ok(problems)
}

/// Prints each failed request with its time, for comparison with the logs of the pods.
fn print_failures(timeline: &Timeline, counts: &Counts) -> Result<()> {
    for failure in &counts.failures {
        let time = Timestamp::from_millisecond(failure.started)?;
        let cause = timeline.cause(failure).map(|entry| entry.description);
        let cause = cause.unwrap_or_default();
        println!("{time:.1}  {cause}: {}", failure.description);
    }
    Ok(())
}

fn too_many_failures(counts: &Counts) -> Result<Option<String>> {
    let failed = f64::from(u32::try_from(counts.failures.len())?);
    let total = counts.views + counts.orders + counts.coupons + failed;
    let figure = format!("{failed} of {total} requests failed");
    summary::outcome(format!("{figure}."));
    Ok((failed > total * MAX_FAILED_SHARE).then_some(figure))
}

/// Returns how often the sidecar of [`LASTING_APP`] has renewed its certificate.
fn renewals(kube: &Kube) -> Result<usize> {
    let log = kube.run(&["logs", &pod(kube, LASTING_APP)?, "--container=daprd"])?;
    Ok(log
        .matches("Successfully renewed workload identity")
        .count())
}

/// Describes each service that still uses CPU after the load has stopped.
fn busy_loops(kube: &Kube) -> Result<Vec<String>> {
    let mut containers = Vec::new();
    for (container, _) in probe::all(kube) {
        containers.push((usage::cpu_without_children(container.pid)?, container));
    }
    thread::sleep(IDLE_PERIOD);
    let mut problems = Vec::new();
    for (before, container) in containers {
        let used = usage::cpu_without_children(container.pid)?.saturating_sub(before);
        let cores = used.div_duration_f64(IDLE_PERIOD);
        if cores > MAX_IDLE_CPU {
            let pod = container.pod;
            problems.push(format!("{pod} uses {cores:.2} cores without load"));
        }
    }
    Ok(problems)
}
