//! Builds the queries for the traffic in a Prometheus server, and parses their responses.
//!
//! The queries rely on the labels `namespace` and `app_id`, which the chart's `PodMonitor` takes
//! from each pod.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp};
use serde::Deserialize;
use trilby_model::NamespacedName;

use crate::counters::Counters;
use crate::metrics::{FAMILIES, Labels, OUTCOME_LABELS, PEER_LABELS};
use crate::reading::{CPU, MEMORY};
use crate::{Edge, Point, Traffic};

/// Number of steps into which a range is divided.
const STEPS: i64 = 120;
/// Minimum window of a rate, in seconds. It must span several scrapes.
const MIN_WINDOW: i64 = 120;
const SHORTEST: SignedDuration = SignedDuration::from_mins(2);
const LONGEST: SignedDuration = SignedDuration::from_hours(366 * 24);
/// The label that tells which metric a result is for. Functions remove the metric name.
const METRIC: &str = "metric";
const ROUTE: &str = "route";
const DOWN: &str = "down";

/// A period in the past.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    /// The end, in Unix seconds.
    end: i64,
    seconds: i64,
}

/// The sidecars that a query covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selector {
    /// The namespaces, or `None` for all namespaces.
    pub namespaces: Option<Vec<String>>,
    /// If set, the totals cover only this app ID. The edges still cover all apps, so that they
    /// include the app's callers.
    pub app: Option<String>,
}

/// The requests that return the traffic of some sidecars during a range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrometheusQuery {
    /// The sidecars to cover.
    pub selector: Selector,
    /// The period to cover.
    pub range: Range,
}

#[derive(Deserialize)]
struct Response {
    data: Option<Data>,
    error: Option<String>,
    #[serde(default)]
    warnings: Vec<String>,
}

#[derive(Deserialize)]
struct Data {
    result: Vec<Series>,
}

#[derive(Deserialize)]
struct Series {
    metric: BTreeMap<String, String>,
    value: Option<(f64, String)>,
    #[serde(default)]
    values: Vec<(f64, String)>,
}

// === impl Range ===

impl Range {
    /// Parses a length such as `6h` or `7d`, and an end in RFC 3339 format. An empty `end` means
    /// `now`.
    ///
    /// # Errors
    /// Returns a message for the user if a value is invalid, or if the length is not between two
    /// minutes and a year.
    pub fn parse(length: &str, end: &str, now: Timestamp) -> Result<Self, &'static str> {
        let span = length.parse::<Span>();
        let length = span.and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
        let length = length
            .ok()
            .filter(|length| (SHORTEST..=LONGEST).contains(length));
        let length = length.ok_or("the range must be a duration from 2m to 366d, such as 6h")?;
        let end = if end.is_empty() { Ok(now) } else { end.parse() };
        let end = end.map_err(|_| "the end must be a time such as 2026-01-31T12:00:00Z")?;
        Ok(Self {
            end: end.as_second(),
            seconds: length.as_secs(),
        })
    }

    fn step(self) -> i64 {
        self.seconds / STEPS
    }

    fn times(self) -> impl Iterator<Item = i64> {
        (0..=STEPS).map(move |index| self.end - (STEPS - index) * self.step())
    }
}

// === impl PrometheusQuery ===

impl PrometheusQuery {
    /// Returns the path and the form-encoded body of the two POST requests to send.
    pub fn requests(&self) -> [(&'static str, String); 2] {
        let range = self.range;
        let step = self.range.step();
        let totals = [
            ("query", self.totals()),
            ("start", (range.end - STEPS * step).to_string()),
            ("end", range.end.to_string()),
            ("step", step.to_string()),
        ];
        let labels = format!("namespace,app_id,{OUTCOME_LABELS},{PEER_LABELS}");
        let edges = [
            ("query", rates(&self.matchers(None), &labels, range.seconds)),
            ("time", range.end.to_string()),
        ];
        let form = |pairs: &[_]| {
            let mut form = form_urlencoded::Serializer::new(String::new());
            form.extend_pairs(pairs).finish()
        };
        [
            ("/api/v1/query_range", form(&totals)),
            ("/api/v1/query", form(&edges)),
        ]
    }

    fn totals(&self) -> String {
        let sidecars = self.matchers(self.selector.app.as_deref());
        let window = self.range.step().max(MIN_WINDOW);
        let cpu = format!("max(rate({CPU}{{{sidecars}}}[{window}s]))");
        let memory = format!("max(max_over_time({MEMORY}{{{sidecars}}}[{window}s]))");
        let down = format!("count(up{{{sidecars}}} == 0)");
        [
            rates(&sidecars, OUTCOME_LABELS, window),
            named(CPU, &cpu),
            named(MEMORY, &memory),
            named(DOWN, &down),
        ]
        .join(" or ")
    }

    /// Returns the label matchers for the selected sidecars. A JSON string is also a valid string
    /// in a query, and the name of a namespace has no special characters of regular expressions.
    fn matchers(&self, app: Option<&str>) -> String {
        let quote = |text: &str| serde_json::Value::from(text).to_string();
        let namespaces = match &self.selector.namespaces {
            Some(names) => format!(",namespace=~{}", quote(&names.join("|"))),
            None => String::new(),
        };
        let app = app.map(|id| format!(",app_id={}", quote(id)));
        let app = app.unwrap_or_default();
        format!(r#"app_id!="",namespace!=""{namespaces}{app}"#)
    }

    /// Parses the response bodies, in the order of [`Self::requests`].
    ///
    /// # Errors
    /// Returns the cause if Prometheus reports an error or incomplete results, or if a body is not
    /// a valid response.
    pub fn traffic(&self, [totals, edges]: [&[u8]; 2]) -> Result<Traffic, String> {
        Ok(Traffic {
            points: self.points(&series(totals)?),
            edges: to_edges(&series(edges)?),
        })
    }

    fn points(&self, all: &[Series]) -> Vec<(Timestamp, Point)> {
        let times = self.range.times();
        let mut points: BTreeMap<i64, (Point, Counters)> =
            times.map(|time| (time, Default::default())).collect();
        for series in all {
            let labels = series.labels();
            for (time, text) in &series.values {
                #[expect(clippy::cast_possible_truncation, reason = "steps are whole seconds")]
                if let Some((point, counters)) = points.get_mut(&(*time as i64)) {
                    add(point, counters, &labels, text);
                }
            }
        }
        let points = points
            .into_iter()
            .filter_map(|(time, (mut point, counters))| {
                counters.add_to(&mut point);
                Some((Timestamp::from_second(time).ok()?, point))
            });
        points.collect()
    }
}

/// Returns an expression for the rates of all call metrics, grouped by `labels`.
fn rates(sidecars: &str, labels: &str, window: i64) -> String {
    let sums = FAMILIES.iter().flat_map(|family| {
        let histogram = family.histogram.into_iter();
        let timing = histogram.flat_map(|name| [format!("{name}_count"), format!("{name}_sum")]);
        timing.chain([family.counter.to_owned()]).map(|name| {
            let rate = |matcher| format!("rate({name}{{{sidecars},{matcher}}}[{window}s])");
            let matchers = family.matchers(name == family.counter).iter();
            let rates = matchers.map(rate).collect::<Vec<_>>().join(" or ");
            let rates = if family.has_paths() {
                with_route(rates)
            } else {
                rates
            };
            named(&name, &format!("sum by ({labels}) ({rates})"))
        })
    });
    sums.collect::<Vec<_>>().join(" or ")
}

/// Adds the label `route`, which keeps only the part of `path` that names the peer. The rest can
/// contain IDs, which would give each call its own series.
fn with_route(expression: String) -> String {
    let patterns = [
        "(/).*",
        "(/v1.0).*",
        "(/v1.0/invoke/[^/]+|/?(?:v1.0/)?actors/[^/]+/[^/]+/[^/]+(?:/remind/|/timer/)?).*",
    ];
    patterns.iter().fold(expression, |inner, pattern| {
        format!(r#"label_replace({inner}, "{ROUTE}", "$1", "path", "{pattern}")"#)
    })
}

fn named(name: &str, expression: &str) -> String {
    format!(r#"label_replace({expression}, "{METRIC}", "{name}", "", "")"#)
}

fn series(body: &[u8]) -> Result<Vec<Series>, String> {
    let response = serde_json::from_slice::<Response>(body);
    let response = response.map_err(|_| "the response is not from a Prometheus API")?;
    // Some servers list advice about metric names among the warnings.
    let mut warnings = response.warnings.into_iter();
    match response
        .error
        .or(warnings.find(|text| !text.starts_with("PromQL info")))
    {
        Some(cause) => Err(cause),
        None => Ok(response.data.ok_or("the response has no data")?.result),
    }
}

fn number(text: &str) -> Option<f64> {
    let value = text.parse().ok();
    value.filter(|value| (0.0..f64::INFINITY).contains(value))
}

fn add(point: &mut Point, counters: &mut Counters, labels: &Labels<'_>, text: &str) {
    let name = labels.get(METRIC).copied().unwrap_or_default();
    let value = if name == DOWN { None } else { number(text) };
    let Some(value) = value else {
        // A value that is not a number comes from at least one sidecar.
        point.missing = point.missing.max(text.parse().unwrap_or(1));
        return;
    };
    point.has_data = true;
    match name {
        CPU => point.cpu = value,
        MEMORY => point.memory = value,
        _ => counters.add(name, labels, value),
    }
}

fn to_edges(all: &[Series]) -> Vec<Edge> {
    let mut apps = BTreeMap::<NamespacedName, Counters>::new();
    for series in all {
        let labels = series.labels();
        let label = |name| labels.get(name).copied().unwrap_or_default();
        if let Some(value) = series.value.as_ref().and_then(|(_, text)| number(text)) {
            let app = NamespacedName::new(label("namespace"), label("app_id"));
            apps.entry(app)
                .or_default()
                .add(label(METRIC), &labels, value);
        }
    }
    let edges = apps.iter().flat_map(|(app, counters)| {
        counters.edges().map(|(peer, rates)| Edge {
            app: app.clone(),
            peer,
            rates,
        })
    });
    edges.collect()
}

// === impl Series ===

impl Series {
    fn labels(&self) -> Labels<'_> {
        let labels = self.metric.iter();
        let labels =
            labels.map(|(name, value)| (if name == ROUTE { "path" } else { name }, &**value));
        labels.collect()
    }
}
