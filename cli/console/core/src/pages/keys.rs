//! The API keys page, which also lists the clients that are connected with `trilby connect`.

use serde::Deserialize;
use trilby_check_core::ObjectKey;
use trilby_crds::api_key::{ApiKey, READY};
use trilby_crds::shared_instance::Client;

use crate::content::{Cell, Content, Part, Table, Tone};
use crate::listing::listing;
use crate::{Query, View, app};

const KEY_COLUMNS: &[&str] = &[
    "Key",
    "Namespace",
    "App",
    "State",
    "Expires",
    "Last used",
    "Limits",
    "Permissions",
    "Cause",
];
const CLIENT_COLUMNS: &[&str] = &["Client", "Namespace", "App", "Credentials", "Receives"];
/// Maximum number of clients shown. The table is not paginated.
const MAX_CLIENTS: usize = 200;

pub(crate) fn keys(view: View<'_>, query: &Query) -> Content {
    let rows = view
        .api_keys()
        .map(|(object, key)| key_row(view, object, &key));
    let empty =
        "No API keys found. To let a client without a sidecar use Dapr, run trilby key create.";
    let table = Table::new("API keys", KEY_COLUMNS, empty, rows);
    let mut content = listing("API keys", table, &["Namespace", "State"], query);
    let empty =
        "No client is connected. To receive an app's calls in a local process, run trilby connect.";
    let clients = Table::new(
        "Connected clients",
        CLIENT_COLUMNS,
        empty,
        client_rows(view),
    );
    content.parts.push(Part::Table(clients));
    content
}

fn key_row(view: View<'_>, object: &ObjectKey, key: &ApiKey) -> Vec<Cell> {
    let spec = &key.spec;
    let status = key.status.clone().unwrap_or_default();
    let now = view.now();
    let tone = match key.state(now) {
        READY => Tone::Good,
        "Expired" | "Pending" => Tone::Muted,
        _ => Tone::Warning,
    };
    let time = |time: Option<_>| time.map_or(Cell::of("never"), |time| Cell::time(Some(time), now));
    let allowed = spec.allow.iter().map(|permission| permission.as_str());
    let permissions: Vec<_> = spec
        .receive
        .map(|_| "Receive")
        .into_iter()
        .chain(allowed)
        .collect();
    let problem = status
        .conditions
        .iter()
        .find(|condition| condition.status != "True");
    vec![
        Cell::of(&object.name),
        Cell::of(&object.namespace),
        Cell::of(&spec.app_id).link(app::path(&object.namespace, &spec.app_id)),
        Cell::of(key.state(now)).tone(tone),
        time(key.expires_at()),
        time(status.last_used.as_ref().map(|used| used.0)),
        Cell::of(format!(
            "{}/s, {} concurrent",
            spec.limits.requests_per_second, spec.limits.concurrent
        )),
        Cell::of(permissions.join(", ")),
        Cell::of(problem.map_or("", |problem| &problem.message)),
    ]
}

fn client_rows(view: View<'_>) -> impl Iterator<Item = Vec<Cell>> {
    let rows = view.shared_instances().flat_map(|(object, instance)| {
        let id = instance["spec"]["appId"].as_str().unwrap_or(&object.name);
        let clients = Vec::<Client>::deserialize(&instance["status"]["clients"]);
        clients.unwrap_or_default().into_iter().map(move |client| {
            let receives = match (client.ready, client.replaces_pods) {
                (false, _) => Cell::of("Nothing: its port is closed").tone(Tone::Muted),
                (true, false) => Cell::of("Its share of the calls").tone(Tone::Good),
                (true, true) => Cell::of("All calls").tone(Tone::Warning),
            };
            vec![
                Cell::of(&client.name),
                Cell::of(&object.namespace),
                Cell::of(id).link(app::path(&object.namespace, id)),
                Cell::of(
                    client
                        .key
                        .map_or("Kubeconfig".to_owned(), |key| format!("API key {key}")),
                ),
                receives,
            ]
        })
    });
    rows.take(MAX_CLIENTS)
}
