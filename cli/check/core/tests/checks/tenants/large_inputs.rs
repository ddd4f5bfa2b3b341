//! Checks a namespace with thousands of apps. Parsing each Component for each pod exceeds the
//! timeout of the test runner.

use serde_json::json;
use trilby_diagnostics::Reason::NoActorLease;

use crate::cluster::Cluster;
use crate::{PLACEMENT, metadata};

#[test]
fn finds_the_only_actor_host_among_many_apps_and_components() {
    let mut cluster = Cluster::healthy();
    let labels = json!({"app.kubernetes.io/version": "1.18.12-trilby.2"});
    cluster.patch(PLACEMENT, &json!({"metadata": {"labels": labels}}));
    let settings = vec![json!({"name": "redisHost", "value": "redis:6379"}); 10];
    for number in 0..2_500 {
        let app = format!("app-{number}");
        let pod = json!({"metadata": {"labels": {"dapr.io/app-id": app}}, "status": {},
            "spec": {"containers": [{"name": "daprd", "image": "daprd:1.17.0"}]}});
        let spec = json!({"type": "state.redis", "version": "v1", "metadata": settings});
        let store = json!({"spec": spec, "scopes": [app]});
        cluster.patch(&format!("Pod shop/{app}"), &pod);
        cluster.patch(&format!("Component shop/{app}"), &store);
    }
    cluster.patch("Component shop/app-7", &metadata("actorStateStore", "true"));
    let findings = cluster.report().findings.into_iter();
    let hosts = findings.filter(|finding| finding.reason == NoActorLease);
    let hosts: Vec<_> = hosts.map(|finding| finding.object.name).collect();
    assert_eq!(hosts, ["app-7"]);
}
