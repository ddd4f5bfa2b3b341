//! Parses the watchdog's eviction schedule from `--watch-interval`.

use std::time::Duration;

use trilby_config::GoDuration;

/// The schedule on which the watchdog evicts pods that have no sidecar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schedule {
    /// Never evict pods.
    Disabled,
    /// Evict pods in a single pass.
    Once,
    /// Evict pods periodically, at this interval.
    Every(Duration),
}

impl std::str::FromStr for Schedule {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.to_lowercase().as_str() {
            "0" | "false" | "f" | "no" | "off" => Ok(Self::Disabled),
            "once" => Ok(Self::Once),
            other => every(other).ok_or("expected off, once, or a duration of at least 1s"),
        }
    }
}

fn every(text: &str) -> Option<Schedule> {
    let interval = text.parse::<GoDuration>().ok()?.as_std()?;
    (interval >= Duration::from_secs(1)).then_some(Schedule::Every(interval))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("0", Some(Schedule::Disabled))]
    #[case("OFF", Some(Schedule::Disabled))]
    #[case("Once", Some(Schedule::Once))]
    #[case("1m30s", Some(Schedule::Every(Duration::from_secs(90))))]
    #[case("0s", None)]
    #[case("500ms", None)]
    #[case("-5s", None)]
    #[case("", None)]
    #[case("soon", None)]
    fn parses_schedule(#[case] text: &str, #[case] expected: Option<Schedule>) {
        assert_eq!(text.parse().ok(), expected);
    }
}
