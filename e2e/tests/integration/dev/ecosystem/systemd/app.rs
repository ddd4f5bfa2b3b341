//! Runs apps with `daprd@` sidecars on an app host, as docs/guides/self-hosted.md describes.

use anyhow::{Context, Result};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jiff::Timestamp;
use serde_json::Value;

use super::machine::Machine;
use crate::dev::{activations::VISIT, app_host::STORE};

/// The app ID of the test app, whose sidecar has the default ports and requires an API token.
pub(super) const TRAVEL: &str = "travel";
pub(super) const TRAVEL_PORT: u16 = 3100;
const VISITS: &str = "/var/lib/visits";
const LOAD_API_TOKEN: &str = "EnvironmentFile=/var/lib/daprd/travel.env";

/// An app and its sidecar.
pub(super) struct App<'a> {
    pub(super) id: &'a str,
    pub(super) port: u16,
    /// Distinguishes the ports of the sidecars on one host. The sidecar 0 has the default ports.
    pub(super) number: u16,
    /// Lines for the section `[Service]` of the app's unit.
    pub(super) service: &'a str,
    /// Lines for the environment file of the sidecar.
    pub(super) settings: &'a str,
}

// === impl App ===

impl App<'_> {
    /// Starts the app, now and at each boot. The app restarts with its sidecar, so that none of its
    /// actors outlives the sidecar.
    pub(super) fn start(&self, machine: &Machine) {
        let Self {
            id,
            port,
            number,
            service,
            settings,
        } = self;
        let [http, grpc, internal, metrics] = [0, 1, 2, 3].map(|kind| 3500 + 10 * number + kind);
        let environment = format!(
            "{settings}\nDAPRD_ARGS=--app-port {port} --dapr-http-port {http} --dapr-grpc-port {grpc} \
             --dapr-internal-grpc-port {internal} --metrics-port {metrics}"
        );
        machine.write(&format!("/etc/dapr/{id}.env"), &environment);
        let sidecar = format!("daprd@{id}.service");
        let unit = format!("Wants={sidecar}\nAfter={sidecar}\nPartOf={sidecar}");
        let ports = format!("Environment=DAPR_HTTP_PORT={http} DAPR_GRPC_PORT={grpc}");
        enable(machine, id, &unit, &format!("{ports}\n{service}"));
    }
}

fn enable(machine: &Machine, name: &str, unit: &str, service: &str) {
    let text = format!(
        "[Unit]\n{unit}\n[Service]\n{service}\nRestart=always\nRestartSec=3\n\
         [Install]\nWantedBy=multi-user.target"
    );
    machine.write(&format!("/etc/systemd/system/{name}.service"), &text);
    machine.run(&format!("systemctl enable --now {name}"));
}

/// Starts the test app. `settings` are lines for the environment file of its sidecar.
pub(super) fn start_travel(machine: &Machine, settings: &str) {
    machine.write("/etc/dapr/apps/travel/store.yaml", STORE);
    let command = format!("/shared/bundle/testapp --app-port={TRAVEL_PORT} --hostname=%H");
    let travel = App {
        id: TRAVEL,
        port: TRAVEL_PORT,
        number: 0,
        service: &format!("{LOAD_API_TOKEN}\nExecStart={command}"),
        settings,
    };
    travel.start(machine);
}

/// Keeps calling the actors of the test app, now and after each boot.
pub(super) fn start_visits(machine: &Machine) {
    machine.write("/usr/local/lib/visit.sh", VISIT);
    let service = format!(
        "{LOAD_API_TOKEN}\nExecStart=/bin/sh /usr/local/lib/visit.sh\nStandardOutput=append:{VISITS}"
    );
    enable(machine, "visits", "", &service);
}

pub(super) fn read_visits(machine: &Machine) -> String {
    machine.run(&format!("cat {VISITS}"))
}

/// Calls the sidecar of the test app with its API token, and retries until that succeeds.
pub(super) fn post(machine: &Machine, path: &str, body: &str) {
    machine.retry(&format!(
        ". /var/lib/daprd/travel.env; curl --silent --fail-with-body --max-time 20 --json '{body}' \
         --header \"dapr-api-token: $DAPR_API_TOKEN\" 'localhost:3500{path}'"
    ));
}

/// Returns when the token expires with which the sidecar of an app requests its certificates.
pub(super) fn token_expiry(machine: &Machine, id: &str) -> Result<Timestamp> {
    let token = machine.try_run(&format!("cat /run/daprd-{id}/token"))?;
    let claims = token.split('.').nth(1).context("the token is no JWT")?;
    let claims: Value = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims)?)?;
    let expiry = claims["exp"].as_i64().context("the token has no expiry")?;
    Ok(Timestamp::from_second(expiry)?)
}
