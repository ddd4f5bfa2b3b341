//! Cron expressions with six fields: second, minute, hour, day of month, month and day of week.

use jiff::{
    Timestamp,
    civil::{Date, DateTime, Time},
    tz::{TimeZone, TimeZoneDatabase},
};

use super::error::{FieldError, ScheduleError};

/// Number of years to search ahead for a matching time.
const MAX_SEARCH_YEARS: i16 = 5;
/// Maximum number of clock changes that one search crosses. No zone has had more than four in a
/// year.
const MAX_CLOCK_CHANGES: usize = 64;

const MONTHS: [&str; 12] = [
    "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
];
const WEEKDAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

const SECOND: Bounds = Bounds::new("second", 0, 59, &[]);
const MINUTE: Bounds = Bounds::new("minute", 0, 59, &[]);
const HOUR: Bounds = Bounds::new("hour", 0, 23, &[]);
const DAY: Bounds = Bounds::new("day of month", 1, 31, &[]);
const MONTH: Bounds = Bounds::new("month", 1, 12, &MONTHS);
const WEEKDAY: Bounds = Bounds::new("day of week", 0, 6, &WEEKDAYS);

/// A parsed cron expression and its time zone.
#[derive(Clone, Debug)]
pub struct Cron {
    zone: TimeZone,
    second: Field,
    minute: Field,
    hour: Field,
    day: Field,
    month: Field,
    weekday: Field,
}

/// The set of values that one cron field matches.
#[derive(Clone, Copy, Debug, Default)]
struct Field {
    bits: u64,
    /// True if the field is a wildcard. If either day of month or day of week is a wildcard, the
    /// other field selects the days.
    star: bool,
}

/// The valid values of one cron field.
struct Bounds {
    name: &'static str,
    min: u8,
    max: u8,
    /// Names for the values, starting at `min`.
    names: &'static [&'static str],
}

// === impl Cron ===

impl Cron {
    pub(super) fn parse(zone: &str, text: &str) -> Result<Self, ScheduleError> {
        let fields = match text.trim() {
            "@yearly" | "@annually" => "0 0 0 1 1 *",
            "@monthly" => "0 0 0 1 * *",
            "@weekly" => "0 0 0 * * 0",
            "@daily" | "@midnight" => "0 0 0 * * *",
            "@hourly" => "0 0 * * * *",
            fields => fields,
        };
        let fields: Vec<_> = fields.split_whitespace().collect();
        let [second, minute, hour, day, month, weekday] = fields[..] else {
            return Err(ScheduleError::Form(text.to_owned()));
        };
        Ok(Self {
            zone: time_zone(zone)?,
            second: SECOND.parse(second)?,
            minute: MINUTE.parse(minute)?,
            hour: HOUR.parse(hour)?,
            day: DAY.parse(day)?,
            month: MONTH.parse(month)?,
            weekday: WEEKDAY.parse(weekday)?,
        })
    }

    /// Returns the first matching whole second after `last`. Searches at most [`MAX_SEARCH_YEARS`]
    /// years ahead.
    ///
    /// The search visits each period between two clock changes once. Within a period, local time
    /// and absolute time advance together. The search therefore cannot go back in time, regardless
    /// of the zone's rules. A local time never matches if a clock change skips it, and matches
    /// twice if a clock change repeats it.
    pub(super) fn next(&self, last: Timestamp) -> Option<Timestamp> {
        let second = last.as_nanosecond().div_euclid(1_000_000_000) + 1;
        let mut start = Timestamp::from_second(i64::try_from(second).ok()?).ok()?;
        let last_year = self.zone.to_datetime(start).year() + MAX_SEARCH_YEARS;
        let mut changes = self.zone.following(start).map(|change| change.timestamp());
        for _ in 0..MAX_CLOCK_CHANGES {
            let offset = self.zone.to_offset(start);
            let end = changes.next();
            let from = offset.to_datetime(start);
            if from.year() > last_year {
                break;
            }
            let found = self.next_local(from, last_year);
            let found = found.and_then(|local| offset.to_timestamp(local).ok());
            match found {
                Some(found) if end.is_none_or(|end| found < end) => return Some(found),
                _ => start = end.filter(|end| *end > start)?,
            }
        }
        None
    }

    /// Returns the first matching local time at or after `from`. Examines each day at most once.
    fn next_local(&self, from: DateTime, last_year: i16) -> Option<DateTime> {
        let first_time = self.next_time(Time::midnight())?;
        let mut date = from.date();
        let mut time = self.next_time(from.time());
        while date.year() <= last_year {
            if !self.month.has(date.month()) {
                date = date.last_of_month();
            } else if let Some(time) = time
                && self.matches_day(date)
            {
                return Some(date.to_datetime(time));
            }
            date = date.tomorrow().ok()?;
            time = Some(first_time);
        }
        None
    }

    /// Returns the first matching time of day at or after `from`.
    fn next_time(&self, from: Time) -> Option<Time> {
        let first = |field: Field| field.next(0);
        let hour = from.hour();
        let minute = from.minute();
        let in_this_minute = || {
            let second = self.second.next(from.second())?;
            (self.hour.has(hour) && self.minute.has(minute)).then_some((hour, minute, second))
        };
        let in_this_hour = || {
            let minute = self.minute.next(minute + 1)?;
            let second = first(self.second)?;
            self.hour.has(hour).then_some((hour, minute, second))
        };
        let later = || {
            let hour = self.hour.next(hour + 1)?;
            Some((hour, first(self.minute)?, first(self.second)?))
        };
        let (hour, minute, second) = in_this_minute().or_else(in_this_hour).or_else(later)?;
        Time::new(hour, minute, second, 0).ok()
    }

    /// Returns true if the date matches the day of month or the day of week. If one of these fields
    /// is a wildcard, only the other field is checked.
    fn matches_day(&self, date: Date) -> bool {
        let day = self.day.has(date.day());
        let weekday = self.weekday.has(date.weekday().to_sunday_zero_offset());
        if self.day.star || self.weekday.star {
            day && weekday
        } else {
            day || weekday
        }
    }
}

/// Looks up a time zone by its exact, case-sensitive name in the IANA database.
fn time_zone(name: &str) -> Result<TimeZone, ScheduleError> {
    let found = TimeZoneDatabase::bundled().get(name).ok();
    found
        .filter(|zone| zone.iana_name() == Some(name))
        .ok_or_else(|| ScheduleError::Zone(name.to_owned()))
}

// === impl Field ===

impl Field {
    fn has(self, value: i8) -> bool {
        self.bits & 1 << value != 0
    }

    /// Returns the smallest matching value that is at least `from`. `from` must be between 0 and
    /// 60.
    fn next(self, from: i8) -> Option<i8> {
        let rest = self.bits >> from << from;
        if rest == 0 {
            return None;
        }
        i8::try_from(rest.trailing_zeros()).ok()
    }
}

// === impl Bounds ===

impl Bounds {
    const fn new(name: &'static str, min: u8, max: u8, names: &'static [&'static str]) -> Self {
        Self {
            name,
            min,
            max,
            names,
        }
    }

    /// Parses a comma-separated list. Empty items are skipped, as in Dapr's implementation.
    fn parse(&self, text: &str) -> Result<Field, FieldError> {
        let mut items = text.split(',').filter(|item| !item.is_empty());
        items.try_fold(Field::default(), |field, item| {
            let (range, star) = self.item(item).ok_or_else(|| self.error(item))?;
            Ok(Field {
                bits: range.fold(field.bits, |bits, value| bits | 1 << value),
                star: field.star || star,
            })
        })
    }

    /// Parses `*`, `?`, `n` or `a-b`, each with an optional `/step`. Returns the matching values,
    /// and whether the item is a wildcard.
    fn item(&self, item: &str) -> Option<(impl Iterator<Item = u8> + use<>, bool)> {
        let (range, step) = match item.split_once('/') {
            Some((range, step)) => (range, Some(step.parse::<usize>().ok()?)),
            None => (item, None),
        };
        // Dapr ignores the end of a range that starts with a wildcard, as in `*-59`.
        let star = matches!(range.split('-').next(), Some("*" | "?"));
        let (first, last) = match range.split_once('-') {
            _ if star => (self.min, self.max),
            Some((first, last)) => (self.value(first)?, self.value(last)?),
            None if step.is_some() => (self.value(range)?, self.max),
            None => (self.value(range)?, self.value(range)?),
        };
        let step = step.unwrap_or(1);
        let valid = self.min <= first && first <= last && last <= self.max && step > 0;
        valid.then(|| ((first..=last).step_by(step), star && step == 1))
    }

    fn value(&self, text: &str) -> Option<u8> {
        let named = (self.min..).zip(self.names);
        let mut named = named.filter(|(_, name)| name.eq_ignore_ascii_case(text));
        match named.next() {
            Some((value, _)) => Some(value),
            None => text.parse().ok(),
        }
    }

    fn error(&self, item: &str) -> FieldError {
        FieldError {
            field: self.name,
            item: item.to_owned(),
            min: self.min,
            max: self.max,
        }
    }
}
