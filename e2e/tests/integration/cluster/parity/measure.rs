//! The results of scenarios, and the rule that compares them.

use std::{
    fmt,
    time::{Duration, Instant},
};

use trilby_test_process::until;

/// A duration is worse only if it exceeds this multiple of Dapr's duration, plus [`SLACK`].
const FACTOR: u32 = 2;
/// Allowance for the kubelet's polling intervals and for a busy host.
const SLACK: Duration = Duration::from_secs(5);

/// One result of a scenario.
pub(super) struct Measure {
    pub(super) name: &'static str,
    pub(super) value: Measured,
}

/// The value of a measure. Less is better.
#[derive(Clone, Copy)]
pub(super) enum Measured {
    Failures(usize),
    Took(Duration),
    /// The awaited condition did not hold within this time.
    TimedOut(Duration),
}

// === impl Measure ===

impl Measure {
    pub(super) const fn failures(name: &'static str, count: usize) -> Self {
        Self {
            name,
            value: Measured::Failures(count),
        }
    }

    /// Measures the time from now until `condition` holds.
    pub(super) fn time_until(
        name: &'static str,
        deadline: Duration,
        mut condition: impl FnMut() -> bool,
    ) -> Self {
        let start = Instant::now();
        let value = match until(name, deadline, || Ok(condition().then_some(()))) {
            Ok(()) => Measured::Took(start.elapsed()),
            Err(_) => Measured::TimedOut(deadline),
        };
        Self { name, value }
    }
}

// === impl Measured ===

impl Measured {
    pub(super) const fn is_success(self) -> bool {
        matches!(self, Self::Failures(0) | Self::Took(_))
    }

    pub(super) fn is_worse_than(self, control: Self) -> bool {
        match (self, control) {
            (Self::Failures(count), Self::Failures(control)) => count > control,
            (Self::Took(time), Self::Took(control)) => time > control * FACTOR + SLACK,
            _ => control.is_success(),
        }
    }
}

impl fmt::Display for Measured {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Failures(count) => write!(formatter, "{count}"),
            Self::Took(time) => write!(formatter, "{:.1} s", time.as_secs_f32()),
            Self::TimedOut(deadline) => write!(formatter, "more than {} s", deadline.as_secs()),
        }
    }
}
