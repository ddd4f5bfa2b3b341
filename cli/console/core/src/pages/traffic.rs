//! Selects the traffic that a page shows: the console's own history, or a range from Prometheus.

use std::borrow::Cow;

use trilby_model::NamespacedName;
use trilby_traffic::{Point, PrometheusQuery, Range, Rates, Selector, Traffic};

use crate::content::chart::Charts;
use crate::content::{FilterField, Part, Tone};
use crate::{Found, Lookup, Query, View};

/// The ranges that the filter form offers. The URL accepts any range.
const RANGES: [&str; 5] = ["1h", "6h", "24h", "7d", "30d"];
/// With more pods than this, a round of scrapes takes over 30 seconds, and the page says so.
const MAX_PODS_WITHOUT_NOTE: usize = crate::SCRAPES_PER_SECOND * 30;

/// The apps whose totals a page shows. An empty field selects all apps.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Scope<'a> {
    pub(crate) namespace: &'a str,
    pub(crate) app: &'a str,
}

impl<'a> Scope<'a> {
    /// Returns the namespace that the filter form selects.
    pub(crate) fn of(query: &'a Query) -> Self {
        Self {
            namespace: query.get("namespace"),
            app: "",
        }
    }

    fn contains(self, name: &NamespacedName) -> bool {
        ["", &*name.namespace].contains(&self.namespace) && ["", &*name.name].contains(&self.app)
    }
}

fn range(view: View<'_>, query: &Query) -> Option<Result<Range, &'static str>> {
    let length = query.optional("range")?;
    Some(if view.features().has_prometheus {
        Range::parse(length, query.get("end"), view.now())
    } else {
        Err("the console was started without --prometheus-url")
    })
}

/// Returns the Prometheus query for the page, if the user has selected a range. The query covers
/// only namespaces that the user can see.
pub(crate) fn lookup(view: View<'_>, scope: Scope<'_>, query: &Query) -> Option<Lookup> {
    let range = range(view, query)?.ok()?;
    let visible = view.namespaces().map(|(namespace, _)| namespace);
    let selected = visible.filter(|namespace| ["", namespace].contains(&scope.namespace));
    let is_limited =
        !view.is_cluster_wide() || view.features().is_namespaced || !scope.namespace.is_empty();
    let selector = Selector {
        namespaces: is_limited.then(|| selected.map(str::to_owned).collect()),
        app: (!scope.app.is_empty()).then(|| scope.app.to_owned()),
    };
    Some(Lookup::Traffic(PrometheusQuery { selector, range }))
}

/// Returns the traffic of the page, and notes about its gaps. The edges can include apps outside of
/// `scope`, because such apps can call the apps in `scope`. `has_edges` is false for a page that
/// shows only totals.
pub(crate) fn traffic<'a>(
    view: View<'a>,
    scope: Scope<'_>,
    query: &Query,
    has_edges: bool,
) -> (Cow<'a, Traffic>, Vec<Part>) {
    let cause = match (range(view, query), view.found()) {
        (None, _) => {
            let traffic = view.traffic(|name| scope.contains(name), has_edges);
            return (Cow::Owned(traffic), notes(view, scope));
        }
        (Some(Err(cause)), _) => cause,
        (_, Some(Ok(Found::Traffic(traffic)))) => return (Cow::Borrowed(traffic), Vec::new()),
        (_, Some(Err(cause))) => view.cause(cause),
        _ => "no response",
    };
    let text = format!("Failed to read the selected range from Prometheus: {cause}.");
    (Cow::default(), vec![Part::Note(Tone::Warning, text)])
}

fn notes(view: View<'_>, scope: Scope<'_>) -> Vec<Part> {
    let mut gaps = view.traffic_gaps().filter(|(name, _)| scope.contains(name));
    let gap = gaps.next().map(|(name, cause)| {
        let app = name.to_string();
        let cause = view.cause(cause);
        let text = match gaps.count() {
            0 => format!("The rates omit a sidecar of {app}: {cause}."),
            more => format!("The rates omit sidecars of {more} apps and of {app}: {cause}."),
        };
        Part::Note(Tone::Muted, text)
    });
    let pods = view.is_cluster_wide().then(|| {
        view.pods()
            .filter(|(_, pod)| pod.sidecar().is_some())
            .count()
    });
    let slow = pods
        .filter(|pods| *pods > MAX_PODS_WITHOUT_NOTE)
        .map(|pods| {
            let minutes = pods.div_ceil(crate::SCRAPES_PER_SECOND * 60);
            let text = format!(
                "In a cluster of this size, live rates are averages over about {minutes} min. For \
             finer rates, start the console with --namespace or --prometheus-url."
            );
            Part::Note(Tone::Muted, text)
        });
    gap.into_iter().chain(slow).collect()
}

/// Returns the charts of the calls that start at the selected sidecars.
pub(crate) fn started(traffic: &Traffic) -> Part {
    Part::Charts(Charts::new(&traffic.points, |point| point.started))
}

/// Returns the charts of all calls that pass through the selected sidecars.
pub(crate) fn started_and_handled(traffic: &Traffic) -> Part {
    let both = |point: &Point| -> Rates {
        let mut sum = point.started;
        sum += point.handled;
        sum
    };
    Part::Charts(Charts::new(&traffic.points, both))
}

/// Returns the field of the filter form that selects a range, if Prometheus is available.
pub(crate) fn range_field(view: View<'_>, query: &Query) -> Option<FilterField> {
    let custom = query
        .optional("range")
        .filter(|range| !RANGES.contains(range));
    let ranges = RANGES.into_iter().chain(custom);
    let field = FilterField::choice("range", "Range", "Live", ranges);
    view.features().has_prometheus.then_some(field)
}

pub(crate) fn namespace_field(view: View<'_>) -> FilterField {
    let names = view.namespaces().map(|(namespace, _)| namespace);
    FilterField::choice("namespace", "Namespace", "All", names)
}
