//! Compares Trilby's measurements with its goals and with Dapr's measurements.

use std::fmt;

use super::layout::Size;
use crate::figures::{Figure, format_value};

/// Trilby's value may be this many times Dapr's, plus the goal's noise, before it counts as worse.
/// Two runs of the same control plane can differ by this much.
const NOISE_FACTOR: f64 = 1.25;

/// The value of a duration whose wait has timed out.
pub(super) const TIMED_OUT: f64 = f64::INFINITY;

/// A measured value, where lower is better, and the goal that applies to Trilby's value.
#[derive(Debug)]
pub(super) struct Measurement {
    pub(super) figure: Figure,
    pub(super) goal: Goal,
}

/// The conditions that a value must meet. A wait that has timed out meets no goal.
#[derive(Clone, Copy, Debug)]
pub(super) struct Goal {
    limit: Option<f64>,
    /// The highest ratio to Dapr's value. It applies only at the full size.
    ratio: Option<f64>,
    /// The absolute difference from Dapr's value that is noise. `None` if the values are not
    /// compared.
    noise: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Ok,
    Missed,
    Worse,
}

/// The measurements at one size. A control plane that did not run has no measurements.
pub(super) struct Table {
    pub(super) size: Size,
    pub(super) dapr: Vec<Measurement>,
    pub(super) trilby: Vec<Measurement>,
}

// === impl Goal ===

impl Goal {
    /// The goal of a value that only helps to explain other values.
    pub(super) const NONE: Self = Self {
        limit: None,
        ratio: None,
        noise: None,
    };
    pub(super) const ZERO: Self = Self::NONE.at_most(0.0);

    pub(super) const fn at_most(mut self, limit: f64) -> Self {
        self.limit = Some(limit);
        self
    }

    pub(super) const fn times_dapr(mut self, ratio: f64) -> Self {
        self.ratio = Some(ratio);
        self
    }

    /// Returns the goal not to be worse than Dapr by more than `noise` and [`NOISE_FACTOR`].
    pub(super) const fn like_dapr(noise: f64) -> Self {
        Self {
            noise: Some(noise),
            ..Self::NONE
        }
    }

    fn at(self, size: Size) -> Self {
        let ratio = if size == Size::Full { self.ratio } else { None };
        Self { ratio, ..self }
    }

    fn judge(self, trilby: f64, dapr: Option<f64>) -> Verdict {
        let exceeds = |limit: Option<f64>| limit.is_some_and(|limit| trilby > limit);
        let share = dapr.zip(self.ratio).map(|(dapr, ratio)| dapr * ratio);
        let tolerated = dapr.zip(self.noise);
        if exceeds(tolerated.map(|(dapr, noise)| dapr * NOISE_FACTOR + noise)) {
            Verdict::Worse
        } else if trilby.is_infinite() || exceeds(self.limit) || exceeds(share) {
            Verdict::Missed
        } else {
            Verdict::Ok
        }
    }
}

impl fmt::Display for Goal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let limit = self.limit.map(|limit| format!("≤ {limit}"));
        let ratio = self.ratio.map(|ratio| format!("≤ {ratio} × Dapr"));
        let relative = ratio.or(self.noise.map(|_| "not worse".to_owned()));
        let conditions: Vec<_> = limit.into_iter().chain(relative).collect();
        f.write_str(&conditions.join(", "))
    }
}

// === impl Measurement ===

impl Measurement {
    fn is_duration(&self) -> bool {
        self.figure.unit == "s" && self.figure.value.is_finite()
    }
}

/// Formats the value with its unit.
impl fmt::Display for Measurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Figure { value, unit, .. } = self.figure;
        match unit {
            _ if value.is_infinite() => f.write_str("timed out"),
            "" => write!(f, "{value}"),
            _ => write!(f, "{} {unit}", format_value(value)),
        }
    }
}

// === impl Table ===

impl Table {
    /// Describes each missed goal for speed. Such a goal is a figure, and not a failure.
    pub(super) fn slow_results(&self) -> Vec<String> {
        self.misses(Measurement::is_duration)
    }

    /// Describes each other missed goal, and each wait that has timed out.
    pub(super) fn problems(&self) -> Vec<String> {
        self.misses(|measurement| !measurement.is_duration())
    }

    /// Describes each selected measurement of Trilby that misses its goal or is worse than Dapr's.
    fn misses(&self, is_selected: fn(&Measurement) -> bool) -> Vec<String> {
        let failed = self.trilby.iter().filter(|trilby| is_selected(trilby));
        let failed = failed.filter(|trilby| self.verdict(trilby) != Verdict::Ok);
        let describe = |trilby: &Measurement| {
            let measure = &trilby.figure.measure;
            let dapr = find(&self.dapr, trilby).map_or("n/a".into(), ToString::to_string);
            let goal = trilby.goal.at(self.size);
            format!("{measure}: Trilby {trilby}, Dapr {dapr}, goal {goal}")
        };
        failed.map(describe).collect()
    }

    fn verdict(&self, trilby: &Measurement) -> Verdict {
        let dapr = find(&self.dapr, trilby).map(|dapr| dapr.figure.value);
        trilby.goal.at(self.size).judge(trilby.figure.value, dapr)
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| Measure | Dapr | Trilby | Goal | Result |")?;
        writeln!(f, "|---|--:|--:|---|---|")?;
        // Trilby has every measurement that Dapr has.
        let rows = if self.trilby.is_empty() {
            &self.dapr
        } else {
            &self.trilby
        };
        for row in rows {
            let result = match find(&self.trilby, row).map(|trilby| self.verdict(trilby)) {
                None => "",
                Some(Verdict::Ok) => "ok",
                Some(Verdict::Missed) => "MISSED",
                Some(Verdict::Worse) => "WORSE",
            };
            let cell = |column| find(column, row).map_or("n/a".into(), ToString::to_string);
            let dapr = cell(&self.dapr);
            let trilby = cell(&self.trilby);
            let measure = &row.figure.measure;
            let goal = row.goal.at(self.size);
            writeln!(f, "| {measure} | {dapr} | {trilby} | {goal} | {result} |")?;
        }
        Ok(())
    }
}

fn find<'a>(column: &'a [Measurement], row: &Measurement) -> Option<&'a Measurement> {
    let mut cells = column.iter();
    cells.find(|cell| cell.figure.measure == row.figure.measure)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const HALF: Goal = Goal::like_dapr(1.0).times_dapr(0.5);

    #[rstest]
    #[case::at_the_limit(Goal::NONE.at_most(2.0), 2.0, Some(0.5), Verdict::Ok)]
    #[case::above_the_limit(Goal::ZERO, 1.0, Some(9.0), Verdict::Missed)]
    #[case::limit_without_dapr(Goal::ZERO, 1.0, None, Verdict::Missed)]
    #[case::within_the_noise(Goal::like_dapr(1.0), 11.0, Some(8.0), Verdict::Ok)]
    #[case::beyond_the_noise(Goal::like_dapr(1.0), 12.0, Some(8.0), Verdict::Worse)]
    #[case::at_the_ratio(HALF, 4.0, Some(8.0), Verdict::Ok)]
    #[case::above_the_ratio(HALF, 5.0, Some(8.0), Verdict::Missed)]
    #[case::ratio_without_dapr(HALF, 5.0, None, Verdict::Ok)]
    #[case::timeout_without_a_goal(Goal::NONE, TIMED_OUT, None, Verdict::Missed)]
    #[case::timeout_of_both(HALF, TIMED_OUT, Some(TIMED_OUT), Verdict::Missed)]
    #[case::timeout_of_dapr(HALF, 5.0, Some(TIMED_OUT), Verdict::Ok)]
    fn judges_values(
        #[case] goal: Goal,
        #[case] trilby: f64,
        #[case] dapr: Option<f64>,
        #[case] expected: Verdict,
    ) {
        assert_eq!(goal.judge(trilby, dapr), expected);
    }

    #[rstest]
    #[case(Size::Small, 7.0, "not worse | ok")]
    #[case(Size::Small, 12.0, "not worse | WORSE")]
    #[case(Size::Full, 7.0, "≤ 0.5 × Dapr | MISSED")]
    fn ratios_apply_only_at_the_full_size(
        #[case] size: Size,
        #[case] value: f64,
        #[case] result: &str,
    ) {
        let measured = |measure, value, goal| Measurement {
            figure: Figure::new(measure, "", value),
            goal,
        };
        let table = Table {
            size,
            dapr: vec![measured("Restart", 8.0, HALF)],
            trilby: vec![
                measured("Writes", 0.0, Goal::ZERO),
                measured("Restart", value, HALF),
            ],
        };
        let rows =
            format!("| Writes | n/a | 0 | ≤ 0 | ok |\n| Restart | 8 | {value} | {result} |\n");
        assert!(table.to_string().ends_with(&rows), "{table}");
        assert_eq!(table.problems().is_empty(), result.ends_with("ok"));
    }

    #[rstest]
    #[case::slow(9.0, 0)]
    #[case::timeout(TIMED_OUT, 1)]
    fn duration_is_a_problem_only_after_a_timeout(#[case] value: f64, #[case] problems: usize) {
        let table = Table {
            size: Size::Full,
            dapr: Vec::new(),
            trilby: vec![Measurement {
                figure: Figure::new("Restart", "s", value),
                goal: Goal::NONE.at_most(5.0),
            }],
        };
        assert_eq!(table.problems().len(), problems);
        assert_eq!(table.slow_results().len(), 1 - problems);
    }
}
