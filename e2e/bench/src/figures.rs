//! Measured values, and report rows that pair Trilby's value with Dapr's.

use std::{cmp::Ordering, time::Duration};

use anyhow::{Result, ensure};

use crate::usage::Memory;

/// One measured value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Figure {
    pub(crate) measure: String,
    pub(crate) unit: &'static str,
    pub(crate) value: f64,
}

/// One line of the report.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Row {
    pub(crate) service: &'static str,
    pub(crate) measure: String,
    pub(crate) unit: &'static str,
    pub(crate) trilby: f64,
    pub(crate) dapr: f64,
}

/// Returns the median, or zero if there are no values. For an even number of values, returns the
/// larger of the two middle values.
pub(crate) fn median<T: Copy + Default + PartialOrd>(values: impl IntoIterator<Item = T>) -> T {
    let mut values: Vec<T> = values.into_iter().collect();
    values.sort_by(|a, b| a.partial_cmp(b).unwrap_or(Ordering::Equal));
    values.get(values.len() / 2).copied().unwrap_or_default()
}

/// Formats a number for the report. Numbers below 10 get two decimal places, numbers below 100 get
/// one, and larger numbers get none.
pub(crate) fn format_value(value: f64) -> String {
    let decimals = match value {
        ..10.0 => 2,
        ..100.0 => 1,
        _ => 0,
    };
    format!("{value:.decimals$}")
}

/// Measures the `subjects` in turn, `rounds` times. Returns the medians of each subject's figures.
pub(crate) fn interleaved_medians<S, const N: usize>(
    rounds: usize,
    subjects: &[S; N],
    measure: impl Fn(&S) -> Result<Vec<Figure>>,
) -> Result<[Vec<Figure>; N]> {
    let mut results = [const { Vec::new() }; N];
    for _ in 0..rounds {
        for (subject, results) in subjects.iter().zip(&mut results) {
            results.push(measure(subject)?);
        }
    }
    Ok(results.map(|rounds| Figure::medians(&rounds)))
}

// === impl Figure ===

impl Figure {
    pub(crate) fn new(measure: impl Into<String>, unit: &'static str, value: f64) -> Self {
        Self {
            measure: measure.into(),
            unit,
            value,
        }
    }

    pub(crate) fn millis(measure: impl Into<String>, time: Duration) -> Self {
        Self::new(measure, "ms", time.as_secs_f64() * 1000.0)
    }

    pub(crate) fn bytes(measure: impl Into<String>, bytes: u64) -> Self {
        #[expect(clippy::cast_precision_loss, reason = "sizes are far below 2^53 bytes")]
        let mebibytes = bytes as f64 / f64::from(1 << 20);
        Self::new(measure, "MiB", mebibytes)
    }

    /// Returns the median of each value of the first run, across the runs that have measured it.
    /// `rounds` has one list of values per run.
    pub(crate) fn medians(rounds: &[Vec<Self>]) -> Vec<Self> {
        let combine = |figure: &Self| {
            let all = rounds.iter().flatten();
            let repeats = all.filter(|other| other.measure == figure.measure);
            Self {
                value: median(repeats.map(|repeat| repeat.value)),
                ..figure.clone()
            }
        };
        rounds.first().into_iter().flatten().map(combine).collect()
    }

    /// Returns a Markdown row with this value, that of `control`, their ratio and the goal for it.
    pub(crate) fn row_with_goal(&self, control: &Self, goal: f64) -> String {
        let values = [self.value, control.value, self.value / control.value];
        let cells = values.map(format_value).join(" | ");
        format!("| {} | {cells} | {goal} |", self.measure)
    }

    /// Returns two measured values: resident memory and anonymous memory. The text `when` is
    /// appended to the name of each value.
    pub(crate) fn memory(when: &str, memory: Memory) -> [Self; 2] {
        [
            Self::bytes(format!("RSS {when}"), memory.resident * 1024),
            Self::bytes(format!("anonymous memory {when}"), memory.anonymous * 1024),
        ]
    }
}

// === impl Row ===

impl Row {
    /// Returns Trilby's value divided by Dapr's, or `None` if Dapr's value is zero.
    pub(crate) fn ratio(&self) -> Option<f64> {
        (self.dapr > 0.0).then(|| self.trilby / self.dapr)
    }

    /// Returns true if a higher value is better.
    pub(crate) fn is_rate(&self) -> bool {
        self.unit.starts_with('/')
    }

    /// Returns true if Trilby's value is more than 10% worse than Dapr's. Runs vary by that much.
    pub(crate) fn is_worse(&self) -> bool {
        if self.is_rate() {
            self.trilby * 1.1 < self.dapr
        } else {
            self.trilby > self.dapr * 1.1
        }
    }

    /// Pairs Trilby's and Dapr's figures for one service. Fails unless both lists contain the same
    /// measurements in the same order.
    pub(crate) fn pair(
        service: &'static str,
        trilby: Vec<Figure>,
        dapr: &[Figure],
    ) -> Result<Vec<Self>> {
        ensure!(
            trilby
                .iter()
                .map(|figure| &figure.measure)
                .eq(dapr.iter().map(|figure| &figure.measure)),
            "Trilby and Dapr have different measures for {service}"
        );
        let row = |(trilby, dapr): (Figure, &Figure)| Self {
            service,
            measure: trilby.measure,
            unit: trilby.unit,
            trilby: trilby.value,
            dapr: dapr.value,
        };
        Ok(trilby.into_iter().zip(dapr).map(row).collect())
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[test]
    fn pairs_only_figures_with_the_same_measures() {
        let figure = |measure: &str, value| Figure::new(measure, "ms", value);
        let rows = Row::pair("x", vec![figure("a", 1.0)], &[figure("a", 4.0)]).unwrap();
        assert_eq!(rows[0].ratio(), Some(0.25));
        assert!(Row::pair("x", vec![figure("a", 1.0)], &[figure("b", 4.0)]).is_err());
        assert!(Row::pair("x", vec![figure("a", 1.0)], &[]).is_err());
    }

    #[test]
    fn each_figure_has_its_own_median() {
        let round = |[a, b]: [f64; 2]| vec![Figure::new("a", "ms", a), Figure::new("b", "ms", b)];
        let rounds = [[1.0, 5.0], [2.0, 9.0], [3.0, 4.0]].map(round);
        assert_eq!(Figure::medians(&rounds), round([2.0, 5.0]));
    }

    #[test]
    fn figure_that_later_rounds_lack_keeps_its_value() {
        let figure = |measure, value| Figure::new(measure, "ms", value);
        let first = vec![figure("once", 7.0), figure("repeated", 1.0)];
        let repeats = [2.0, 3.0].map(|value| vec![figure("repeated", value)]);
        let medians = Figure::medians(&[&[first], &repeats[..]].concat());
        assert_eq!(medians, [figure("once", 7.0), figure("repeated", 2.0)]);
    }

    #[test]
    fn ratio_is_none_if_dapr_value_is_zero() {
        let zero = [Figure::millis("a", Duration::ZERO)];
        let rows = Row::pair("x", zero.to_vec(), &zero).unwrap();
        assert_eq!(rows[0].ratio(), None);
    }

    #[test]
    fn converts_memory_to_mebibytes() {
        let memory = Memory {
            resident: 2048,
            anonymous: 512,
        };
        let values = Figure::memory("when idle", memory).map(|figure| (figure.unit, figure.value));
        assert_eq!(values, [("MiB", 2.0), ("MiB", 0.5)]);
    }

    #[test]
    fn median_is_the_middle_value() {
        let times = [9, 1, 5].map(Duration::from_secs);
        assert_eq!(median(times), Duration::from_secs(5));
    }

    #[rstest]
    #[case(1.234, "1.23")]
    #[case(12.34, "12.3")]
    #[case(1234.5, "1234")]
    fn formats_larger_values_with_fewer_decimals(#[case] value: f64, #[case] expected: &str) {
        assert_eq!(format_value(value), expected);
    }
}
