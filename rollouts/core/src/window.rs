//! Maintenance windows, such as `Sat,Sun 02:00-04:30 Europe/Berlin`.

use std::{fmt, str::FromStr};

use jiff::{
    Timestamp,
    civil::{Time, Weekday},
    fmt::strtime,
    tz::TimeZone,
};
use trilby_model::quoted;

use crate::printable::printable;

/// Annotation that sets the window of a namespace, or of a workload's pod template.
pub(crate) const WINDOW: &str = "trilby.dev/restart-window";

/// The times at which a restart may begin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Window {
    text: String,
    schedule: Schedule,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Schedule {
    Always,
    Never,
    /// If `to` is not after `from`, the window closes on the next day. No days means every day.
    Weekly {
        days: Vec<Weekday>,
        from: Time,
        to: Time,
        zone: TimeZone,
    },
}

/// Error for text that is not a [`Window`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0} is not a maintenance window; use \"always\", \"never\", \"02:00-04:30\" or \
     \"Sat,Sun 22:00-03:00 Europe/Berlin\""
)]
pub struct InvalidWindow(String);

impl FromStr for Window {
    type Err = InvalidWindow;

    fn from_str(text: &str) -> Result<Self, InvalidWindow> {
        let schedule = match &*text.trim().to_ascii_lowercase() {
            "always" => Some(Schedule::Always),
            "never" => Some(Schedule::Never),
            _ => weekly(text),
        };
        let schedule = schedule.ok_or_else(|| InvalidWindow(quoted(text)))?;
        Ok(Self {
            text: printable(text),
            schedule,
        })
    }
}

fn weekly(text: &str) -> Option<Schedule> {
    let words: Vec<&str> = text
        .split([' ', ','])
        .filter(|word| !word.is_empty())
        .collect();
    let (days, rest) = words.split_at(words.iter().position(|word| word.contains(':'))?);
    let (times, zone) = match *rest {
        [times] => (times, TimeZone::UTC),
        [times, zone] => (
            times,
            TimeZone::get(zone).ok().filter(|zone| !zone.is_unknown())?,
        ),
        _ => return None,
    };
    let (from, to) = times.split_once('-')?;
    let days = days
        .iter()
        .map(|day| strtime::parse("%a", day).ok()?.weekday());
    Some(Schedule::Weekly {
        days: days.collect::<Option<_>>()?,
        from: from.parse().ok()?,
        to: to.replace("24:00", "00:00").parse().ok()?,
        zone,
    })
}

impl Window {
    pub(crate) fn is_never(&self) -> bool {
        self.schedule == Schedule::Never
    }

    pub(crate) fn is_open(&self, now: Timestamp) -> bool {
        let Schedule::Weekly {
            days,
            from,
            to,
            zone,
        } = &self.schedule
        else {
            return !self.is_never();
        };
        let opens_on = |day| days.is_empty() || days.contains(&day);
        let now = zone.to_datetime(now);
        let time = now.time();
        let today = now.weekday();
        if from < to {
            opens_on(today) && (*from..*to).contains(&time)
        } else {
            (opens_on(today) && time >= *from) || (opens_on(today.previous()) && time < *to)
        }
    }
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::always("Always", "2026-01-01T12:00:00Z", Some(true))]
    #[case::never("never", "2026-01-01T12:00:00Z", Some(false))]
    #[case::inside("02:00-04:30", "2026-01-01T04:29:59Z", Some(true))]
    #[case::after("02:00-04:30", "2026-01-01T04:30:00Z", Some(false))]
    #[case::before("02:00-24:00", "2026-01-01T01:59:00Z", Some(false))]
    #[case::saturday("Sat,Sun 22:00-03:00", "2026-01-03T23:00:00Z", Some(true))]
    #[case::after_midnight("Sat, sun 22:00-03:00", "2026-01-05T02:00:00Z", Some(true))]
    #[case::friday("Sat,Sun 22:00-03:00", "2026-01-02T23:00:00Z", Some(false))]
    #[case::not_opened("Sat,Sun 22:00-03:00", "2026-01-03T02:00:00Z", Some(false))]
    #[case::winter("02:00-03:00 Europe/Berlin", "2026-01-01T01:30:00Z", Some(true))]
    #[case::summer("02:00-03:00 Europe/Berlin", "2026-07-01T01:30:00Z", Some(false))]
    #[case::local_day("Sat 08:00-09:00 Pacific/Auckland", "2026-01-02T19:30:00Z", Some(true))]
    #[case::empty("", "2026-01-01T12:00:00Z", None)]
    #[case::words("at night", "2026-01-01T12:00:00Z", None)]
    #[case::hour("25:00-26:00", "2026-01-01T12:00:00Z", None)]
    #[case::day("Someday 01:00-02:00", "2026-01-01T12:00:00Z", None)]
    #[case::zone("01:00-02:00 Europe/Atlantis", "2026-01-01T12:00:00Z", None)]
    #[case::half("01:00", "2026-01-01T12:00:00Z", None)]
    fn evaluates_window(#[case] window: &str, #[case] now: &str, #[case] open: Option<bool>) {
        let window = window.parse::<Window>().ok();
        assert_eq!(
            window.map(|window| window.is_open(now.parse().unwrap())),
            open
        );
    }
}
