//! Detects whether a metric grows over time.

use std::time::Duration;

/// The samples of one metric, in chronological order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Trend(Vec<(Duration, f64)>);

/// Allowed growth of a metric: a fraction of its earlier value plus an absolute amount.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tolerance {
    /// The fraction of the earlier value.
    pub(crate) relative: f64,
    /// The absolute amount, in the unit of the metric.
    pub(crate) absolute: f64,
}

// === impl Trend ===

impl Trend {
    /// Adds the sample that was taken `at` this time after the start.
    pub(crate) fn add(&mut self, at: Duration, value: f64) {
        self.0.push((at, value));
    }

    /// Returns the median of the second quarter of the samples and the median of the last quarter.
    /// The first quarter is skipped because caches are still filling during that time.
    pub(crate) fn medians(&self) -> Option<(f64, f64)> {
        let quarter = self.0.len() / 4;
        let median = |part: &[(Duration, f64)]| {
            let mut values: Vec<f64> = part.iter().map(|(_, value)| *value).collect();
            values.sort_by(f64::total_cmp);
            values.get(values.len() / 2).copied()
        };
        let second = median(self.0.get(quarter..2 * quarter)?)?;
        Some((second, median(self.0.get(3 * quarter..)?)?))
    }

    /// Returns the time and the value of each sample.
    pub(crate) fn points(&self) -> impl Iterator<Item = (Duration, f64)> {
        self.0.iter().copied()
    }

    /// Returns the largest value, or zero if there are no samples.
    pub(crate) fn peak(&self) -> f64 {
        self.points().map(|(_, value)| value).fold(0.0, f64::max)
    }

    /// Returns the time from the first sample to the last one.
    pub(crate) fn span(&self) -> Duration {
        let ends = self.0.first().zip(self.0.last());
        ends.map_or(Duration::ZERO, |(first, last)| {
            last.0.saturating_sub(first.0)
        })
    }

    /// Returns true if the later of the two [`Self::medians`] exceeds the earlier one by more than
    /// the tolerance.
    pub(crate) fn grows(&self, tolerance: Tolerance) -> bool {
        self.medians().is_some_and(|(before, after)| {
            after > before * (1.0 + tolerance.relative) + tolerance.absolute
        })
    }
}

impl FromIterator<(Duration, f64)> for Trend {
    fn from_iter<I: IntoIterator<Item = (Duration, f64)>>(samples: I) -> Self {
        Self(samples.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOLERANCE: Tolerance = Tolerance {
        relative: 0.1,
        absolute: 1.0,
    };

    fn trend(value: impl Fn(u32) -> f64) -> Trend {
        let at = |minute: u32| (Duration::from_mins(minute.into()), value(minute));
        Trend((0..=120).map(at).collect())
    }

    #[test]
    fn distinguishes_leak_from_warmup_and_noise() {
        let leak = trend(|minute| 20.0 + f64::from(minute) / 10.0);
        assert!(leak.grows(TOLERANCE));
        assert!(!trend(|minute| f64::from(minute.min(20))).grows(TOLERANCE));
        assert!(!trend(|minute| f64::from(20 + minute % 2)).grows(TOLERANCE));
    }

    #[test]
    fn two_samples_show_no_trend() {
        let mut short = Trend::default();
        short.add(Duration::ZERO, 1.0);
        short.add(Duration::from_mins(1), 9.0);
        assert_eq!(short.medians(), None);
        assert!(!short.grows(TOLERANCE));
    }
}
