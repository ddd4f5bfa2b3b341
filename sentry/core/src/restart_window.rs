//! Time windows in which sentry may restart workloads, such as `Sat,Sun 02:00-04:30` (UTC).

use jiff::{Timestamp, civil::Time, fmt::strtime, tz::TimeZone};

/// Returns whether `now` is inside `window`, or `None` if `window` is invalid. Valid forms are
/// `always`, `02:00-04:30` and `Sat,Sun 22:00-03:00`.
pub fn is_open(window: &str, now: Timestamp) -> Option<bool> {
    let window = window.trim();
    if window.eq_ignore_ascii_case("always") {
        return Some(true);
    }
    let (days, times) = window.rsplit_once(' ').unwrap_or(("", window));
    let (from, to) = times.split_once('-')?;
    let from: Time = from.parse().ok()?;
    // If `to` is not after `from`, the window closes on the next day.
    let to: Time = to.replace("24:00", "00:00").parse().ok()?;
    let days = days.split(',').map(str::trim).filter(|day| !day.is_empty());
    let days = days.map(|day| strtime::parse("%a", day).ok()?.weekday());
    let days: Vec<_> = days.collect::<Option<_>>()?;
    let opens = |day| days.is_empty() || days.contains(&day);
    let now = now.to_zoned(TimeZone::UTC);
    let (time, today) = (now.time(), now.weekday());
    Some(if from < to {
        opens(today) && (from..to).contains(&time)
    } else {
        (opens(today) && time >= from) || (opens(today.previous()) && time < to)
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::always("always", "2026-01-01T12:00:00Z", Some(true))]
    #[case::inside("02:00-04:30", "2026-01-01T04:29:59Z", Some(true))]
    #[case::after("02:00-04:30", "2026-01-01T04:30:00Z", Some(false))]
    #[case::before("02:00-24:00", "2026-01-01T01:59:00Z", Some(false))]
    #[case::saturday("Sat,Sun 22:00-03:00", "2026-01-03T23:00:00Z", Some(true))]
    #[case::after_midnight("Sat, sun 22:00-03:00", "2026-01-05T02:00:00Z", Some(true))]
    #[case::friday("Sat,Sun 22:00-03:00", "2026-01-02T23:00:00Z", Some(false))]
    #[case::not_opened("Sat,Sun 22:00-03:00", "2026-01-03T02:00:00Z", Some(false))]
    #[case::empty("", "2026-01-01T12:00:00Z", None)]
    #[case::words("at night", "2026-01-01T12:00:00Z", None)]
    #[case::hour("25:00-26:00", "2026-01-01T12:00:00Z", None)]
    #[case::day("Someday 01:00-02:00", "2026-01-01T12:00:00Z", None)]
    #[case::half("01:00", "2026-01-01T12:00:00Z", None)]
    fn evaluates_window(#[case] window: &str, #[case] now: &str, #[case] open: Option<bool>) {
        assert_eq!(is_open(window, now.parse().unwrap()), open);
    }
}
