//! Tests of bound pods that belong to no workload that the controller watches.

use std::time::Duration;

use rstest::rstest;
use serde_json::json;
use trilby_e2e::modes::TestApp;

use super::{SHARED, field, patch_spec, wait_until};
use crate::cluster::{load, stage::with_apps};

const TIMEOUT: Duration = Duration::from_mins(2);

#[rstest]
#[case("Pod")]
#[case("ReplicationController")]
#[ignore = "needs the local cluster"]
fn pod_of_any_owner_gets_an_instance_until_it_is_gone(#[case] kind: &str) {
    with_apps(|_, apps| {
        // A Deployment without Dapr provides the pod template.
        let model = TestApp {
            replicas: 0,
            ..TestApp::new("lone", None)
        };
        model.apply(apps).unwrap();
        let mut deployment = apps.kube.json(&["get", "deployment/lone"]).unwrap();
        let mut template = deployment["spec"]["template"].take();
        template["metadata"]["annotations"]["dapr.io/enabled"] = "true".into();
        template["metadata"]["annotations"]["trilby.dev/mode"] = SHARED.into();
        let mut object = match kind {
            "Pod" => template,
            _ => json!({"spec": {"template": template}}),
        };
        object["apiVersion"] = "v1".into();
        object["kind"] = kind.into();
        object["metadata"]["name"] = "lone".into();
        apps.kube.apply(&object.to_string()).unwrap();

        load::wait_for_response(apps, "front", "call/lone/call/back/hello", TIMEOUT);
        let workload = format!("{kind}/lone");
        assert_eq!(
            field(apps, "shared/lone", ".status.boundWorkloads[*]"),
            workload
        );

        patch_spec(apps, "shared/lone", &json!({"idle": {"after": "1s"}}));
        apps.kube.run(&["delete", &workload]).unwrap();
        wait_until(apps, "the instance is deleted", || {
            let instances = apps.kube.run(&["get", "shared", "--output=name"]).unwrap();
            !instances.contains("lone")
        });
    });
}
