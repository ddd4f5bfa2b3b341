//! The Calls tab of an app: its rates, its peers, and the resources that its sidecars need. Tracing
//! is not required.

use trilby_model::NamespacedName;
use trilby_traffic::Sizing;

use super::graph::picture_and_table;
use super::traffic::{self, Scope};
use crate::app::Name;
use crate::content::{Part, Tone};
use crate::{Query, View, format, graph};

pub(crate) fn calls(view: View<'_>, (namespace, app): Name<'_>, query: &Query) -> Vec<Part> {
    let (traffic, notes) = traffic::traffic(view, Scope { namespace, app }, query, true);
    let mut arrows = graph::arrows(view, &traffic.edges);
    let name = NamespacedName::new(namespace, app);
    arrows.retain(|arrow| arrow.touches_app(&name));
    let mut parts = vec![traffic::started_and_handled(&traffic)];
    parts.extend(notes);
    parts.extend(picture_and_table(&arrows));
    parts.extend(resources(Sizing::of(&traffic.points)));
    parts
}

fn resources(sizing: Option<Sizing>) -> Vec<Part> {
    let Some(sizing) = sizing else {
        let text = "There is not enough history yet to recommend resources for the sidecars.";
        return vec![Part::Note(Tone::Muted, text.to_owned())];
    };
    let basis = format!(
        "During {}, the busiest sidecar used up to {:.0} MiB of memory, and {:.0} millicores at the \
         90th percentile. Use the annotations only if this period includes the app's peak load.",
        format::duration(sizing.period.as_millis_f64()),
        sizing.memory,
        sizing.cpu,
    );
    vec![
        Part::Text("Recommended sidecar resources", sizing.annotations()),
        Part::Note(Tone::Muted, basis),
    ]
}
