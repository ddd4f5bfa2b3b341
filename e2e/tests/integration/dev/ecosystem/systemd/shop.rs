//! Runs the shop in `e2e/shop` on app hosts, with the commands and the Dapr resources of its manifests.
//! Its stores and its customers run on the isolated host, which never fails.

use std::{fs, path::Path, process::Command};

use anyhow::Result;
use serde_json::{Value, json};
use trilby_config::yaml;
use trilby_e2e::shop::{self, Customers};
use trilby_test_http::{Http, local_url};
use trilby_test_postgres::{Options, Postgres};
use trilby_test_process::{Process, output, until};
use trilby_test_tools::runtimes;

use super::{
    app::{self, App},
    install::workspace,
    machine::Machine,
};
use crate::dev::{machine::DEADLINE, network::OWN_ADDRESS, three::start_redis};

/// Tokens last for a minute, so that the test spans many lifetimes.
const SHORT_TOKENS: &str = "TOKEN_ARGS=--ttl 1m";
const FREQUENT_RENEWALS: &str = "[Timer]\nOnCalendar=*:*:0/20\nAccuracySec=1";
/// The requests that the shop sends without an SDK have no API token.
const NO_API_TOKEN: &str = "DAPR_API_TOKEN=";

/// The processes of the shop outside the app hosts.
pub(super) struct Shop {
    _customers: Process,
    _redis: Process,
    _postgres: Postgres,
}

/// Downloads and builds everything that [`Shop::start`] needs. The isolated host has no network access.
pub(super) fn build() {
    trilby_test_postgres::ensure(&workspace()).unwrap();
    shop::build(&workspace(), "deploy").unwrap();
}

/// Waits until the apps on a host run, and its storefront reaches a catalog.
pub(super) fn wait_for_apps(app_host: &Machine) {
    app_host.retry(
        "curl --silent --show-error --fail --fail-early --max-time 10 \
         'http://127.0.0.1:{3510,3520,3530}/v1.0/healthz'
         curl --silent --max-time 10 --write-out ' %{http_code}' 127.0.0.1:3000/products/unknown |
         grep ' 404$'",
    );
}

// === impl Shop ===

impl Shop {
    /// Starts the shop and the test app on each app host. The customers are still idle.
    pub(super) fn start(home: &Path, app_hosts: &[Machine]) -> Self {
        let folder = home.join("shop");
        let built = workspace().join(shop::FOLDER);
        output(Command::new("cp").arg("--archive").arg(built).arg(&folder)).unwrap();
        let options = Options {
            address: OWN_ADDRESS.parse().unwrap(),
            // A host that loses its network in a transaction would otherwise keep its locks.
            settings: vec!["idle_in_transaction_session_timeout = 10s".to_owned()],
            ..Options::default()
        };
        let postgres = Postgres::start_with(&workspace(), options).unwrap();
        let redis = start_redis();
        let node = runtimes::node().unwrap();
        let manifest = |name| -> Vec<Value> {
            let text = fs::read_to_string(folder.join("deploy").join(name)).unwrap();
            yaml::documents(&text.replace("${NODE}", node.to_str().unwrap())).unwrap()
        };
        for app_host in app_hosts {
            for resource in manifest("dapr.yaml") {
                write_resource(app_host, resource, &postgres.url());
            }
            let timer = "/etc/systemd/system/daprd-token@.timer.d/often.conf";
            app_host.write(timer, FREQUENT_RENEWALS);
            app::start_travel(app_host, SHORT_TOKENS);
            app::start_visits(app_host);
            start_apps(app_host, &manifest("apps.yaml"));
        }
        app_hosts.iter().for_each(wait_for_apps);
        let storefront = |host: &Machine| format!("{}:3000", host.address);
        let storefronts: Vec<_> = app_hosts.iter().map(storefront).collect();
        let mut customers = Command::new(&node);
        customers.arg(folder.join("customers/main.js"));
        customers.env("STOREFRONTS", storefronts.join(","));
        // The test waits for the last coupon.
        customers.env("MAX_COUPON_SECONDS", "45");
        let customers = Process::spawn(&mut customers).unwrap();
        let responds = || Ok(call_customers("counts", None).ok());
        until("the customers respond", DEADLINE, responds).unwrap();
        Self {
            _customers: customers,
            _redis: redis,
            _postgres: postgres,
        }
    }
}

/// Returns a client for the customers of the running [`Shop`].
pub(super) fn customers() -> Customers<'static> {
    Customers::with_client(call_customers)
}

/// Waits until the shop has accepted another order.
pub(super) fn wait_for_new_order() {
    let before = customers().counts().unwrap().orders;
    let has_more = || Ok((customers().counts()?.orders > before).then_some(()));
    until("the shop accepts an order", DEADLINE, has_more).unwrap();
}

fn call_customers(path: &str, body: Option<&str>) -> Result<String> {
    let method = if body.is_some() { "POST" } else { "GET" };
    let url = local_url(3000, &format!("/{path}"));
    let response = Http::with_timeout(DEADLINE).send_blocking(method, &url, body.unwrap_or(""))?;
    response.success()
}

/// Writes a Dapr resource, with the addresses of the stores in place of Services and Secrets.
fn write_resource(app_host: &Machine, mut resource: Value, postgres_url: &str) {
    let settings = resource.pointer_mut("/spec/metadata");
    for setting in settings.and_then(Value::as_array_mut).into_iter().flatten() {
        let value = match text(&setting["name"]) {
            "redisHost" => format!("{OWN_ADDRESS}:6379"),
            "redisPassword" => String::new(),
            "connectionString" => postgres_url.to_owned(),
            _ => continue,
        };
        *setting = json!({"name": setting["name"], "value": value});
    }
    let (kind, name) = (text(&resource["kind"]), text(&resource["metadata"]["name"]));
    let file = format!("/etc/dapr/resources/{kind}-{name}.yaml");
    app_host.write(&file, &resource.to_string());
}

fn start_apps(app_host: &Machine, objects: &[Value]) {
    let is_deployment = |object: &&Value| object["kind"] == "Deployment";
    for (deployment, number) in objects.iter().filter(is_deployment).zip(1..) {
        let pod = &deployment["spec"]["template"];
        let annotations = &pod["metadata"]["annotations"];
        let container = &pod["spec"]["containers"][0];
        let words = container["command"].as_array().unwrap();
        let command = words.iter().map(text).collect::<Vec<_>>().join(" ");
        let folder = text(&container["workingDir"]);
        let app = App {
            id: text(&annotations["dapr.io/app-id"]),
            port: text(&annotations["dapr.io/app-port"]).parse().unwrap(),
            number,
            service: &format!("WorkingDirectory=/shared{folder}\nExecStart=/usr/bin/env {command}"),
            settings: &format!("{SHORT_TOKENS}\n{NO_API_TOKEN}"),
        };
        app.start(app_host);
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}
