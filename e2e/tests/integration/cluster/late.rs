//! Helpers for apps that are deployed after other apps have been running for a while.

use std::time::Duration;

use trilby_e2e::{Apps, modes::rolled_out};

use crate::cluster::load::wait_for_response;

/// Timeout for a sidecar to find another app. The timeout is long enough for a cached lookup
/// failure to expire.
pub(crate) const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(90);

/// Deploys an app with an additional annotation, and waits until it is ready.
pub(crate) fn start(apps: &Apps<'_>, name: &str, setting: &str) {
    apps.kube.apply(&apps.late(name, setting)).unwrap();
    rolled_out(apps, &format!("deployment/{name}")).unwrap();
}

/// Waits until every app in `names` can call the new app `name`. The first calls may fail if a
/// sidecar looked up the new app before its Service existed.
pub(crate) fn wait_until_reachable(apps: &Apps<'_>, names: &[String], name: &str) {
    for from in names {
        wait_for_response(apps, from, &format!("call/{name}/hello"), DISCOVERY_TIMEOUT);
    }
}
