//! The charts of call rate, failures and latency. The browser draws them.

use jiff::Timestamp;
use serde_json::{Value, json};
use trilby_traffic::{Point, Rates};

use super::cell::{Cell, Tone};
use super::table::Table;
use crate::format;

/// The rates at successive times, oldest first.
#[derive(Debug)]
pub(crate) struct Charts(Vec<Sample>);

#[derive(Debug)]
struct Sample {
    time: Timestamp,
    /// The rates, or `None` if no sidecar has usable metrics for this time.
    rates: Option<Rates>,
    /// Number of sidecars that the rates omit.
    missing: u32,
}

/// One of the quantities that have a chart.
#[derive(Clone, Copy)]
pub(crate) struct Measure {
    pub(crate) name: &'static str,
    value: fn(Rates) -> Option<f64>,
    format: fn(f64) -> String,
    /// The unit of the vertical axis, and the factor that converts a value to this unit.
    axis: (&'static str, f64),
}

const COLUMNS: &[&str] = &[
    "Time",
    "Calls per second",
    "Failed",
    "Average latency",
    "Sidecars without data",
];

pub(crate) const MEASURES: [Measure; 3] = [
    Measure {
        name: COLUMNS[1],
        value: |rates| Some(rates.calls),
        format: format::number,
        axis: ("", 1.0),
    },
    Measure {
        name: COLUMNS[2],
        value: Rates::failure_share,
        format: format::percent,
        axis: ("%", 100.0),
    },
    Measure {
        name: COLUMNS[3],
        value: Rates::latency,
        format: format::duration,
        axis: (" ms", 1.0),
    },
];

// === impl Charts ===

impl Charts {
    /// Creates the charts of the `rates` in each point.
    pub(crate) fn new(points: &[(Timestamp, Point)], rates: fn(&Point) -> Rates) -> Self {
        let samples = points.iter().map(|(time, point)| Sample {
            time: *time,
            rates: point.has_data.then(|| rates(point)),
            missing: point.missing,
        });
        Self(samples.collect())
    }

    /// Returns the latest value, and a remark if the value omits sidecars.
    pub(crate) fn latest(&self, measure: Measure) -> (String, Option<&'static str>) {
        match self
            .0
            .last()
            .and_then(|last| Some((last.rates?, last.missing)))
        {
            None => ("No data".to_owned(), None),
            Some((rates, missing)) => (
                (measure.value)(rates).map_or_else(|| "–".to_owned(), measure.format),
                (missing > 0).then_some("incomplete"),
            ),
        }
    }

    /// Returns the series of one chart as JSON. A gap is `null`. Values that omit sidecars are in
    /// the series `incomplete` instead of `values`.
    pub(crate) fn series(&self, measure: Measure) -> Value {
        let (unit, factor) = measure.axis;
        let values = |is_complete: bool| -> Vec<Option<f64>> {
            let value = |sample: &Sample| {
                if (sample.missing == 0) != is_complete {
                    return None;
                }
                Some(((measure.value)(sample.rates?)? * factor * 100.0).round() / 100.0)
            };
            self.0.iter().map(value).collect()
        };
        let times: Vec<i64> = self
            .0
            .iter()
            .map(|sample| sample.time.as_second())
            .collect();
        json!({"unit": unit, "times": times, "values": values(true), "incomplete": values(false)})
    }

    /// Returns the table that is equivalent to the charts, newest row first.
    pub(crate) fn table(&self) -> Table {
        let rows = self.0.iter().rev().map(|sample| {
            let values = MEASURES.map(|measure| match sample.rates {
                Some(rates) => Cell::measured((measure.value)(rates), measure.format),
                None => Cell::of("no data").tone(Tone::Muted),
            });
            let time = Cell::of(format!("{:.0}", sample.time));
            let cells = [time].into_iter().chain(values);
            cells.chain([Cell::number(sample.missing)]).collect()
        });
        Table::new("History", COLUMNS, "No rates yet.", rows)
    }
}
