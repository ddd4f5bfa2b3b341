//! Applications that come when others have run for a while.

use std::time::Duration;

use trilby_e2e::{Apps, modes::rolled_out};

use crate::load::reached;

/// Until a sidecar has forgotten that an application was not there.
pub(crate) const FOUND: Duration = Duration::from_secs(90);

/// Starts one and waits until it is ready.
pub(crate) fn start(apps: &Apps<'_>, name: &str, setting: &str) {
    apps.kube.apply(&apps.late(name, setting)).unwrap();
    rolled_out(apps, &format!("deployment/{name}")).unwrap();
}

/// Waits until all find an application: a sidecar may have asked before its Service was there.
pub(crate) fn found(apps: &Apps<'_>, names: &[String], name: &str) {
    for from in names {
        reached(apps, from, &format!("call/{name}/hello"), FOUND);
    }
}
