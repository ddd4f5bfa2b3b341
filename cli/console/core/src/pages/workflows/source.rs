//! Finds the sidecar that serves the workflows of an app.

use crate::app::{self, Name};
use crate::content::{Part, Tone};
use crate::pages::common::needs_own_credentials;
use crate::{LoopbackAccess, LoopbackPort, View};

/// The namespace under which sidecars on the console's host are listed.
pub(super) const LOCAL: &str = "local";

/// Returns the path of an app's Workflows tab.
pub(super) fn path((namespace, id): Name<'_>) -> String {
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
        return Err(needs_own_credentials("workflow instances"));
    }
    let app = view.app_details(name).unwrap_or_default();
    let pods = app.daprd_pods();
    let mut ready = pods.filter(|(_, pod)| pod.sidecar().is_some_and(|daprd| daprd.is_ready));
    let (key, pod) = ready.next().ok_or("The app has no ready sidecar.")?;
    Ok(view.workflow_port(key, pod))
}

/// Returns the note for a page whose lookup was impossible or has failed.
pub(super) fn unavailable(view: View<'_>, name: Name<'_>) -> Part {
    match (sidecar(view, name), view.found()) {
        (Err(reason), _) => Part::Note(Tone::Muted, reason),
        (_, found) => {
            let cause = found.and_then(|found| found.as_ref().err());
            let cause = cause.map_or("no response", String::as_str);
            Part::Note(Tone::Warning, format!("Failed to read workflows: {cause}."))
        }
    }
}
