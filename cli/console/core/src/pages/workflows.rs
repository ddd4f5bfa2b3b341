//! The workflow pages: the list of apps, the instances of one app, and the timeline of one
//! instance.

mod instance;
mod instances;
mod runs;

use trilby_model::shared::{GRPC_PORT, Names, PORT_FORWARD_PORT};

use crate::app::{self, Name};
use crate::content::{Cell, Content, Part, Table, Tone};
use crate::listing::listing;
use crate::{LoopbackAccess, LoopbackPort, Query, View};

pub(crate) use instance::instance;
pub(crate) use instances::{fields, instances};
pub(crate) use runs::runs;

/// The namespace under which sidecars on the console's host are listed.
const LOCAL: &str = "local";

/// Builds the list of apps whose workflows the user can open.
pub(crate) fn apps(view: View<'_>, query: &Query) -> Content {
    let local = view.local_sidecars().into_iter().flatten();
    let local = local.map(|sidecar| (LOCAL, &*sidecar.app_id));
    let in_cluster = view
        .namespaced_apps()
        .map(|(namespace, app)| (namespace, &*app.id));
    let rows = local.chain(in_cluster).map(|(namespace, id)| {
        vec![
            Cell::of(id).link(path((namespace, id))),
            Cell::of(namespace),
        ]
    });
    let empty_text = if view.has_cluster() {
        "No apps found."
    } else {
        "No sidecar runs on this host. Start an app with dapr run."
    };
    let table = Table::new("Apps", &["App", "Namespace"], empty_text, rows);
    let mut content = listing("Workflows", table, &["Namespace"], query);
    let text = "Select an app to search its workflow instances.".to_owned();
    content.parts.insert(0, Part::Note(Tone::Muted, text));
    content
}

/// Returns the path of an app's Workflows tab.
fn path((namespace, id): Name<'_>) -> String {
    format!("{}/workflows", app::path(namespace, id))
}

/// Returns the port at which the user can reach the workflow API of an app, or the reason why there
/// is none.
pub(crate) fn sidecar(view: View<'_>, name: Name<'_>) -> Result<LoopbackPort, String> {
    if let Some(local) = view.local_sidecars() {
        let found = local
            .iter()
            .find(|sidecar| (LOCAL, &*sidecar.app_id) == name);
        let port = found
            .ok_or("The app's sidecar does not run on this host.")?
            .port;
        return Ok(LoopbackPort { pod: None, port });
    }
    if view.features().loopback == LoopbackAccess::None {
        return Err(super::needs_own_credentials("workflow instances"));
    }
    let app = app::find(view, name.0, name.1).unwrap_or_default();
    let pods = app.pods.iter();
    let mut ready = pods.filter(|(_, pod)| pod.sidecar().is_some_and(|daprd| daprd.is_ready));
    let (key, pod) = ready.next().ok_or("The app has no ready sidecar.")?;
    let mut instances = view.shared_instances();
    let is_shared = instances.any(|(key, instance)| app::of_instance(key, instance) == name);
    // The daprd of a shared instance requires a token, which its proxy adds.
    let is_instance = Names::of(name.1).is_ok_and(|names| *pod.owner.name == names.instance());
    let port = if is_shared && is_instance {
        PORT_FORWARD_PORT
    } else {
        view.port(&pod.owner, "dapr.io/grpc-port")
            .unwrap_or(GRPC_PORT)
    };
    let pod = Some((key.namespace.to_string(), key.name.to_string()));
    Ok(LoopbackPort { pod, port })
}

/// Returns the note for a page whose lookup was impossible or has failed.
fn unavailable(view: View<'_>, name: Name<'_>) -> Part {
    match (sidecar(view, name), view.found()) {
        (Err(reason), _) => Part::Note(Tone::Muted, reason),
        (_, found) => {
            let cause = found.and_then(|found| found.as_ref().err());
            let cause = cause.map_or("no response", String::as_str);
            Part::Note(Tone::Warning, format!("Failed to read workflows: {cause}."))
        }
    }
}
