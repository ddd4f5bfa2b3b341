//! Tests that daprd keeps the middleware that authenticates requests.

use rstest::rstest;
use trilby_test_process::output;

use super::*;

/// The daprd of the tests has only the middleware `routeralias`. daprd ignores the case of a type,
/// whereas the operator takes this spelling for an unknown type, and therefore for a guard.
const GUARD: &str = "middleware.http.ROUTERALIAS";
const FREQUENT_LISTS: &str = "--hot-reload-reconcile-interval=2s";

/// Creates the app `app` with a pipeline that needs the Component `login`.
fn require_login(cluster: &ControlPlane) {
    let handlers = json!([{"name": "login", "type": GUARD}]);
    let spec =
        json!({"appHttpPipeline": {"handlers": handlers}, "nameResolution": resolver(cluster)});
    apply(cluster, "Configuration", "secure", json!({"spec": spec}));
    add_pod(cluster, "app", "dapr.io/config", "secure");
    cluster.await_status("configuration/secure", "all referenced Components");
}

fn guard(mut routes: Value) -> Value {
    routes["name"] = "routes".into();
    component(GUARD, &json!([routes]))
}

/// Returns the setting with which a call to `/version` reaches the app under the path `version`.
fn routes(version: &str) -> String {
    json!({"/version": version}).to_string()
}

/// Waits until daprd has this version of the guard, and checks that it has not reloaded the guard.
fn await_version(daprd: &mut Process, port: u16, version: &str) {
    let url = local_url(port, "/v1.0/invoke/app/method/version");
    let loaded = until(&format!("daprd has {version:?}"), TIMEOUT, || {
        daprd.check_alive()?;
        let response = Http::with_timeout(TIMEOUT).send_blocking("GET", &url, "");
        Ok(response.ok().filter(|response| response.body == version))
    });
    let log = daprd.log();
    loaded.unwrap_or_else(|error| panic!("{error:#}\n{log}"));
    assert!(!log.contains("Closing existing Component"), "{log}");
}

#[test]
#[ignore = "needs kube-apiserver and daprd"]
fn daprd_restarts_instead_of_reloading_a_guard() {
    let mut cluster = ControlPlane::start();
    apply_secret(&cluster, "login", "login", &routes("/first"));
    let login = guard(json!({"secretKeyRef": {"name": "login"}}));
    apply(&cluster, "Component", "login", login);
    require_login(&cluster);
    let app = serve_app();
    let (mut daprd, port) = cluster.daprd("app", &["--config=secure", FREQUENT_LISTS, &app]);
    await_version(&mut daprd, port, "/first");

    apply_secret(&cluster, "login", "login", &routes("/rotated"));
    await_version(&mut daprd, port, "/rotated");

    let edited = guard(json!({"value": routes("/edited")}));
    apply(&cluster, "Component", "login", edited);
    // The next operator does not know which version the sidecar has.
    cluster.restart_operator();
    await_version(&mut daprd, port, "/edited");
}

fn kubectl(cluster: &ControlPlane, arguments: &[&str]) {
    output(cluster.api.kubectl().args(arguments)).unwrap();
}

fn edit_guard(cluster: &ControlPlane) {
    let edited = guard(json!({"value": routes("/edited")}));
    apply(cluster, "Component", "login", edited);
}

fn delete_guard(cluster: &ControlPlane) {
    kubectl(cluster, &["delete", "component/login"]);
}

fn delete_guard_of_unlabeled_pod(cluster: &ControlPlane) {
    kubectl(cluster, &["label", "pod/app", "dapr.io/app-id-"]);
    delete_guard(cluster);
}

/// The Configuration is deleted while no operator runs, so daprd keeps its pipeline. The operator
/// turns off `ignoreErrors` only for a guard that it knows to be in use.
#[rstest]
#[case::ignoring_errors(true, |_: &ControlPlane| {})]
#[case::edited(false, edit_guard)]
#[case::deleted(false, delete_guard)]
#[case::unlabeled(false, delete_guard_of_unlabeled_pod)]
#[ignore = "needs kube-apiserver and daprd"]
fn daprd_keeps_the_guard_of_a_deleted_configuration(
    #[case] ignores_errors: bool,
    #[case] change: fn(&ControlPlane),
) {
    let mut cluster = ControlPlane::start();
    let mut login = guard(json!({"value": routes("/first")}));
    login["spec"]["ignoreErrors"] = ignores_errors.into();
    apply(&cluster, "Component", "login", login);
    require_login(&cluster);
    let app = serve_app();
    let (mut daprd, port) = cluster.daprd("app", &["--config=secure", FREQUENT_LISTS, &app]);
    await_version(&mut daprd, port, "/first");
    let marker = component("state.in-memory", &json!([]));
    cluster.restart_operator_after(|cluster| {
        kubectl(cluster, &["delete", "configuration/secure"]);
        change(cluster);
        // daprd gets this Component after a list, and after the guard.
        apply(cluster, "Component", "marker", marker);
    });
    await_later_change(&cluster, &daprd, "marker");
    await_version(&mut daprd, port, "/first");
}

#[test]
#[ignore = "needs kube-apiserver and daprd"]
fn daprd_never_starts_without_the_secret_store_of_a_guard() {
    let cluster = ControlPlane::start();
    let absent = cluster.folder.path().join("absent.json");
    let metadata = json!([{"name": "secretsFile", "value": absent}]);
    let mut vault = component("secretstores.local.file", &metadata);
    vault["spec"]["ignoreErrors"] = true.into();
    apply(&cluster, "Component", "vault", vault);
    let mut login = guard(json!({"secretKeyRef": {"name": "routes"}}));
    login["auth"] = json!({"secretStore": "vault"});
    apply(&cluster, "Component", "login", login);
    require_login(&cluster);
    let (mut daprd, port) = cluster.daprd("app", &["--config=secure"]);
    assert!(!starts(&mut daprd, port), "daprd runs without its guard");
    assert!(daprd.log().contains("absent.json"), "{}", daprd.log());
}
