//! Tests that the replicas of a shared instance are replaced when the app's configuration changes.

use std::{thread, time::Duration};

use trilby_e2e::modes::{TestApp, rolled_out};

use super::{SHARED, field, wait_until};
use crate::cluster::stage::{wait_for_terminations, with_resources};

const INSTANCE: &str = "deployment/growing-shared";
const REVISION: &str = r".spec.template.metadata.annotations.trilby\.dev/app-revision";
/// Time in which a new replica could request another restart.
const SETTLE: Duration = Duration::from_secs(10);

#[test]
#[ignore = "needs the local cluster"]
fn new_actor_type_replaces_the_replicas_once() {
    with_resources(|_, apps| {
        let app = TestApp::new("growing", SHARED);
        app.up(apps).unwrap();
        assert_eq!(field(apps, INSTANCE, REVISION), "");

        let with_actors = TestApp {
            actors: true,
            ..app
        };
        with_actors.apply(apps).unwrap();
        wait_until(apps, "the instance has a new revision", || {
            !field(apps, INSTANCE, REVISION).is_empty()
        });
        let revision = field(apps, INSTANCE, REVISION);
        rolled_out(apps, INSTANCE).unwrap();
        wait_for_terminations(apps.kube);
        thread::sleep(SETTLE);
        assert_eq!(field(apps, INSTANCE, REVISION), revision);
    });
}
