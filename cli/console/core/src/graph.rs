//! Builds the call graph from the edges that sidecars report. The browser computes the layout.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use trilby_model::NamespacedName;
use trilby_traffic::{CallKind, Edge};

use crate::content::{Cell, Table, Tone};
use crate::format::peer_name;
use crate::health::{Health, is_failing};
use crate::{View, app, format};

/// Maximum number of arrows in the picture. A larger graph is not readable.
pub(crate) const MAX_ARROWS: usize = 30;
/// Label of the node for all apps that the user cannot see.
const OTHERS: &str = "other apps";

const COLUMNS: &[&str] = &[
    "From",
    "To",
    "Kind",
    "Namespace",
    "Calls per second",
    "Success",
    "Average latency",
];

/// The calls from one node to another.
#[derive(Debug)]
pub(crate) struct Arrow<'a> {
    from: Node<'a>,
    to: Node<'a>,
    edge: &'a Edge,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Node<'a> {
    kind: &'static str,
    namespace: &'a str,
    name: &'a str,
    /// Set if the node is a visible app.
    health: Option<Health>,
}

/// The visible apps, by app ID and namespace.
type Apps<'a> = BTreeMap<(&'a str, &'a str), Health>;

/// Returns the arrows of `edges`: first those that fail, and then the busiest.
pub(crate) fn arrows<'a>(view: View<'a>, edges: &'a [Edge]) -> Vec<Arrow<'a>> {
    let apps = view
        .namespaced_apps()
        .map(|(namespace, app)| ((&*app.id, namespace), app.health));
    let apps: Apps<'_> = apps.collect();
    let arrows = edges.iter().filter_map(|edge| Arrow::of(view, &apps, edge));
    let mut arrows: Vec<_> = arrows.collect();
    arrows.sort_by(|a, b| {
        let failing = is_failing(b.edge).cmp(&is_failing(a.edge));
        failing.then(b.edge.rates.calls.total_cmp(&a.edge.rates.calls))
    });
    arrows
}

/// Returns the nodes and the edges of the picture as JSON. The order is independent of the rates,
/// so that the layout stays the same between updates.
pub(crate) fn picture(arrows: &[Arrow<'_>]) -> Value {
    let shown = arrows.iter().take(MAX_ARROWS);
    let shown: BTreeMap<_, _> = shown.map(|arrow| ((arrow.from, arrow.to), arrow)).collect();
    let nodes = shown.keys().flat_map(|(from, to)| [from, to]);
    let nodes: BTreeMap<_, _> = nodes.map(|node| (node.id(), node.to_json())).collect();
    let edges: Vec<Value> = shown.values().map(|arrow| arrow.to_json()).collect();
    json!({"nodes": nodes, "edges": edges})
}

/// Returns the table that is equivalent to the picture.
pub(crate) fn table<'a>(arrows: impl IntoIterator<Item = &'a Arrow<'a>>) -> Table {
    let empty_text = "No calls recorded. Rates appear about 20 seconds after the first call.";
    Table::new(
        "Calls",
        COLUMNS,
        empty_text,
        arrows.into_iter().map(Arrow::row),
    )
}

// === impl Arrow ===

impl<'a> Arrow<'a> {
    /// Returns `None` for the invocations that an app handles, which its callers report by name.
    fn of(view: View<'_>, apps: &Apps<'a>, edge: &'a Edge) -> Option<Self> {
        let namespace = &*edge.app.namespace;
        let id = &*edge.app.name;
        let app = Node::app(namespace, id, apps.get(&(id, namespace)).copied());
        let peer = |kind| Node {
            kind,
            namespace,
            name: peer_name(&edge.peer),
            health: None,
        };
        let (from, to) = match edge.peer.kind {
            CallKind::Serve => return None,
            CallKind::Invoke => (app, invoked(view, apps, edge)),
            CallKind::Publish => (app, peer("topic")),
            CallKind::Deliver => (peer("topic"), app),
            CallKind::CallActor => (app, peer("actor")),
            CallKind::HostActor => (peer("actor"), app),
            CallKind::RemindActor => (peer("reminders"), app),
            CallKind::RunWorkflow => (app, peer("workflow")),
            CallKind::UseComponent => (app, peer("component")),
            CallKind::ReceiveBinding => (peer("component"), app),
        };
        Some(Self { from, to, edge })
    }

    /// Returns true if a node at either end satisfies `predicate`, which receives the node's
    /// namespace and name.
    pub(crate) fn touches(&self, predicate: impl Fn(&str, &str) -> bool) -> bool {
        let mut ends = [self.from, self.to].into_iter();
        ends.any(|node| predicate(node.namespace, node.name))
    }

    pub(crate) fn touches_app(&self, app: &NamespacedName) -> bool {
        let node = Node::app(&app.namespace, &app.name, None);
        [self.from, self.to]
            .map(|end| Node {
                health: None,
                ..end
            })
            .contains(&node)
    }

    fn tone(&self) -> Tone {
        match self.edge.rates.failure_share() {
            None => Tone::Muted,
            Some(_) if is_failing(self.edge) => Tone::Critical,
            Some(share) if share > 0.0 => Tone::Warning,
            Some(_) => Tone::Plain,
        }
    }

    fn row(&self) -> Vec<Cell> {
        let rates = self.edge.rates;
        let kind = match self.edge.peer.kind {
            CallKind::Invoke | CallKind::Serve => "Invocation",
            CallKind::Publish => "Publish",
            CallKind::Deliver => "Delivery",
            CallKind::CallActor | CallKind::HostActor => "Actor call",
            CallKind::RemindActor => "Reminder or timer",
            CallKind::RunWorkflow => "Workflow",
            CallKind::UseComponent => "Component",
            CallKind::ReceiveBinding => "Input binding",
        };
        vec![
            self.from.cell(),
            self.to.cell(),
            Cell::of(kind),
            Cell::of(&self.edge.app.namespace),
            Cell::measured(Some(rates.calls), format::number),
            Cell::measured(self.success(), format::percent).tone(self.tone()),
            Cell::measured(rates.latency(), format::duration),
        ]
    }

    fn success(&self) -> Option<f64> {
        self.edge.rates.failure_share().map(|share| 1.0 - share)
    }

    fn to_json(&self) -> Value {
        let rates = self.edge.rates;
        let labels = [
            Some(format!("{}/s", format::number(rates.calls))),
            self.success()
                .map(|share| format!("{} OK", format::percent(share))),
            rates.latency().map(format::duration),
        ];
        let labels: Vec<String> = labels.into_iter().flatten().collect();
        json!({"from": self.from.id(), "to": self.to.id(), "labels": labels,
            "tone": self.tone().class()})
    }
}

/// Returns the app that an edge invokes. The metrics omit its namespace, so the app is assumed to
/// be in the caller's namespace, or else in the only visible namespace that has this app ID.
fn invoked<'a>(view: View<'_>, apps: &Apps<'a>, edge: &'a Edge) -> Node<'a> {
    let own = &*edge.app.namespace;
    let id = peer_name(&edge.peer);
    if let Some(health) = apps.get(&(id, own)) {
        return Node::app(own, id, Some(*health));
    }
    let mut same_id = apps.range((id, "")..).take_while(|(key, _)| key.0 == id);
    match (same_id.next(), same_id.next()) {
        (Some(((_, namespace), health)), None) => Node::app(namespace, id, Some(*health)),
        _ if view.is_cluster_wide() => Node::app("", id, None),
        _ => Node::app("", OTHERS, None),
    }
}

// === impl Node ===

impl<'a> Node<'a> {
    fn app(namespace: &'a str, name: &'a str, health: Option<Health>) -> Self {
        Self {
            kind: "app",
            namespace,
            name,
            health,
        }
    }

    fn id(self) -> String {
        format!("{}/{}/{}", self.kind, self.namespace, self.name)
    }

    fn link(self) -> Option<String> {
        let path = || format!("{}/calls", app::path(self.namespace, self.name));
        self.health.map(|_| path())
    }

    fn cell(self) -> Cell {
        // An actor type often has the name of its app.
        let suffix = match self.kind {
            "actor" | "reminders" => " (actor type)",
            _ => "",
        };
        Cell::of(format!("{}{suffix}", self.name)).link(self.link())
    }

    fn to_json(self) -> Value {
        let caption = match (self.health, self.namespace) {
            (Some(health), namespace) => format!("{} · {namespace}", health.cell().text),
            (None, "") => "not found or outside".to_owned(),
            (None, namespace) => format!("{} · {namespace}", self.kind),
        };
        let tone = self.health.map_or(Tone::Muted, Health::tone).class();
        json!({"name": self.name, "caption": caption, "kind": self.kind, "tone": tone,
            "link": self.link()})
    }
}
