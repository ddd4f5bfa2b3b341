//! Tests that daprd keeps the middleware that authenticates requests.

use super::*;

/// The daprd of the tests has only the middleware `routeralias`. daprd ignores the case of a type,
/// whereas the operator takes this spelling for an unknown type, and therefore for a guard.
const GUARD: &str = "middleware.http.ROUTERALIAS";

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
    let flags = [
        "--config=secure",
        "--hot-reload-reconcile-interval=2s",
        &app,
    ];
    let (mut daprd, port) = cluster.daprd("app", &flags);
    await_version(&mut daprd, port, "/first");

    apply_secret(&cluster, "login", "login", &routes("/rotated"));
    await_version(&mut daprd, port, "/rotated");

    let edited = guard(json!({"value": routes("/edited")}));
    apply(&cluster, "Component", "login", edited);
    // The next operator does not know which version the sidecar has.
    cluster.restart_operator();
    await_version(&mut daprd, port, "/edited");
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
