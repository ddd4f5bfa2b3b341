//! Measures the load of a replica, by which the controller scales the instance.

use std::time::Duration;

use trilby_model::shared::key::Load;

/// Time between two calls of [`LoadMeter::sample`].
pub const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Number of samples in one measurement. It bounds how often a replica writes its report.
const SAMPLES: u64 = 15;
/// Loads below these values count as zero, so that a quiet replica writes nothing.
const MIN_LOAD: Load = Load {
    calls_per_second: 50,
    in_flight: 64,
};

/// Averages samples, and decides which results are worth a report.
#[derive(Debug, Default)]
pub struct LoadMeter {
    samples: u64,
    calls_at_start: u64,
    in_flight_sum: u64,
    reported: Load,
}

impl LoadMeter {
    /// Records the number of calls since the process started, and the calls in flight at the app.
    /// Returns the load if it differs from the last returned load by more than a quarter.
    pub fn sample(&mut self, calls: u64, in_flight: u64) -> Option<Load> {
        self.samples += 1;
        self.in_flight_sum = self.in_flight_sum.saturating_add(in_flight);
        if self.samples < SAMPLES {
            return None;
        }
        let before = self.reported;
        let new_calls = calls.saturating_sub(self.calls_at_start);
        let load = Load {
            calls_per_second: settle(
                new_calls,
                before.calls_per_second,
                MIN_LOAD.calls_per_second,
            ),
            in_flight: settle(self.in_flight_sum, before.in_flight, MIN_LOAD.in_flight),
        };
        *self = Self {
            calls_at_start: calls,
            reported: load,
            ..Self::default()
        };
        (load != before).then_some(load)
    }
}

/// Returns the average of the samples, or the `reported` value if that is close enough.
fn settle(sum: u64, reported: u32, min: u32) -> u32 {
    let average = u32::try_from(sum / SAMPLES).unwrap_or(u32::MAX);
    if average.abs_diff(reported) <= reported / 4 {
        reported
    } else if average < min {
        0
    } else {
        average
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_only_large_changes() {
        let mut meter = LoadMeter::default();
        let mut calls = 0;
        let mut reports = Vec::new();
        for rate in [10, 40, 1_000, 1_200, 800, 2_000, 5, 0] {
            for _ in 0..SAMPLES {
                calls += rate;
                reports.extend(meter.sample(calls, rate / 10));
            }
        }
        let reports = reports.iter();
        let reports = reports.map(|load| (load.calls_per_second, load.in_flight));
        assert_eq!(
            reports.collect::<Vec<_>>(),
            [(1_000, 100), (2_000, 200), (0, 0)]
        );
    }
}
