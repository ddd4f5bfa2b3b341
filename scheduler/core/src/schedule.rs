//! Parses schedules and times, and computes when a schedule next fires. The syntax follows the
//! `cron` and `time` packages of `github.com/dapr/kit`.

mod cron;
mod error;
mod instant;

use std::str::FromStr;

use jiff::{SignedDuration, Timestamp};
use trilby_config::GoDuration;

use self::cron::Cron;

pub use self::{
    error::{FieldError, MAX_LENGTH, ScheduleError},
    instant::{InstantError, instant},
};

/// The schedule of a repeating job.
#[derive(Clone, Debug)]
pub enum Schedule {
    /// A cron expression, or a descriptor such as `@daily`.
    Cron(Cron),
    /// A fixed interval: `@every <duration>`.
    Every(GoDuration),
}

// === impl Schedule ===

impl Schedule {
    /// Parses the schedule of a stored job. Dapr up to 1.18.2 stored `@every` schedules with a time
    /// zone, and ignored the zone.
    ///
    /// # Errors
    /// Fails if no release of Dapr accepts the schedule.
    pub fn of_stored_job(text: &str) -> Result<Self, ScheduleError> {
        match text.parse() {
            Err(ScheduleError::ZoneOfEvery(_)) => split_zone(text)?.1.parse(),
            parsed => parsed,
        }
    }

    /// Returns the next scheduled time after `last`, or `None` if there is none. For a cron
    /// expression, the search covers at most five years.
    pub fn next(&self, last: Timestamp) -> Option<Timestamp> {
        match self {
            Self::Cron(cron) => cron.next(last),
            // Treat a negative duration as zero, or the job would move back in time forever.
            Self::Every(every) => {
                let nanos = every.as_nanos().max(0);
                last.checked_add(SignedDuration::from_nanos(nanos)).ok()
            }
        }
    }
}

impl FromStr for Schedule {
    type Err = ScheduleError;

    fn from_str(text: &str) -> Result<Self, ScheduleError> {
        if text.len() > MAX_LENGTH {
            return Err(ScheduleError::Length);
        }
        let (zone, schedule) = split_zone(text)?;
        match (schedule.trim_start().strip_prefix("@every "), zone) {
            (Some(_), Some(_)) => Err(ScheduleError::ZoneOfEvery(text.to_owned())),
            (Some(duration), None) => Ok(Self::Every(duration.parse()?)),
            // Go's names for UTC and for the zone of the scheduler's container, which is UTC too.
            (None, None | Some("" | "Local")) => Cron::parse("UTC", schedule).map(Self::Cron),
            (None, Some(zone)) => Cron::parse(zone, schedule).map(Self::Cron),
        }
    }
}

/// Splits a schedule into its time zone, if it has one, and the rest.
fn split_zone(text: &str) -> Result<(Option<&str>, &str), ScheduleError> {
    let mut prefixes = ["TZ=", "CRON_TZ="].into_iter();
    let Some(zoned) = prefixes.find_map(|prefix| text.strip_prefix(prefix)) else {
        return Ok((None, text));
    };
    let parts = zoned.split_once(char::is_whitespace);
    let (zone, schedule) = parts.ok_or_else(|| ScheduleError::Form(text.to_owned()))?;
    Ok((Some(zone), schedule))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    fn next(schedule: &str, last: &str) -> Option<String> {
        let schedule: Schedule = schedule.parse().unwrap();
        let next = schedule.next(last.parse().unwrap());
        next.map(|next| next.to_string())
    }

    /// Checks the next scheduled time for each kind of schedule. 1 January 2026 is a Thursday.
    #[rstest]
    #[case::next_second("* * * * * *", "2026-01-01T00:00:00.5Z", "2026-01-01T00:00:01Z")]
    #[case::strictly_after("0 0 0 * * *", "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z")]
    #[case::before_1970("0 * * * * *", "1969-12-31T23:58:59.5Z", "1969-12-31T23:59:00Z")]
    #[case::question_mark("0 0 12 ? * ?", "2026-01-01T00:00:00Z", "2026-01-01T12:00:00Z")]
    #[case::list("5,50 1 2 * * *", "2026-01-01T02:01:05Z", "2026-01-01T02:01:50Z")]
    #[case::empty_items(",5,,7, 0 0 * * *", "2026-01-01T00:00:05Z", "2026-01-01T00:00:07Z")]
    #[case::range_with_step("0 10-40/15 * * * *", "2026-01-01T00:25:00Z", "2026-01-01T00:40:00Z")]
    #[case::start_with_step("0 50/5 * * * *", "2026-01-01T00:50:00Z", "2026-01-01T00:55:00Z")]
    #[case::names("0 0 0 * Feb-MAR tue", "2026-01-01T00:00:00Z", "2026-02-03T00:00:00Z")]
    #[case::wildcard_weekday("0 0 0 5 * *", "2026-01-01T00:00:00Z", "2026-01-05T00:00:00Z")]
    #[case::day_of_month_or_weekday(
        "0 0 0 13 * fri",
        "2026-01-02T00:00:00Z",
        "2026-01-09T00:00:00Z"
    )]
    #[case::step_is_not_a_wildcard(
        "0 0 0 */20 * 5",
        "2026-01-01T00:00:00Z",
        "2026-01-02T00:00:00Z"
    )]
    #[case::step_of_one_is_a_wildcard(
        "0 0 0 */1 * 5",
        "2026-01-03T00:00:00Z",
        "2026-01-09T00:00:00Z"
    )]
    #[case::leap_day("0 0 0 29 2 *", "2026-01-01T00:00:00Z", "2028-02-29T00:00:00Z")]
    #[case::yearly("@yearly", "2026-01-01T00:00:00Z", "2027-01-01T00:00:00Z")]
    #[case::annually("@annually", "2026-05-01T00:00:00Z", "2027-01-01T00:00:00Z")]
    #[case::monthly("@monthly", "2026-01-01T00:00:00Z", "2026-02-01T00:00:00Z")]
    #[case::weekly("@weekly", "2026-01-01T00:00:00Z", "2026-01-04T00:00:00Z")]
    #[case::daily("@daily", "2026-01-01T01:00:00Z", "2026-01-02T00:00:00Z")]
    #[case::midnight("@midnight", "2026-01-01T01:00:00Z", "2026-01-02T00:00:00Z")]
    #[case::hourly("@hourly", "2026-01-01T01:30:00Z", "2026-01-01T02:00:00Z")]
    #[case::every("@every 1m30s", "2026-01-01T00:00:00.1Z", "2026-01-01T00:01:30.1Z")]
    #[case::every_millisecond("@every 1ms", "2026-01-01T00:00:00Z", "2026-01-01T00:00:00.001Z")]
    #[case::zero_interval("@every 0s", "2026-01-01T00:00:00Z", "2026-01-01T00:00:00Z")]
    #[case::negative_interval("@every -1s", "2026-01-01T00:00:00Z", "2026-01-01T00:00:00Z")]
    #[case::zone(
        "TZ=Asia/Tokyo 0 0 9 * * *",
        "2026-01-01T00:00:00Z",
        "2026-01-02T00:00:00Z"
    )]
    #[case::cron_zone("CRON_TZ=UTC\t@daily", "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z")]
    #[case::local_zone("CRON_TZ=Local @daily", "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z")]
    #[case::empty_zone("CRON_TZ= @daily", "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z")]
    #[case::range_from_wildcard("*-5 * * * * *", "2026-01-01T00:00:07Z", "2026-01-01T00:00:08Z")]
    #[case::half_hour_zone(
        "TZ=Asia/Kolkata @hourly",
        "2026-01-01T00:00:00Z",
        "2026-01-01T00:30:00Z"
    )]
    fn finds_the_next_time(#[case] schedule: &str, #[case] last: &str, #[case] expected: &str) {
        assert_eq!(next(schedule, last).as_deref(), Some(expected));
    }

    /// Checks schedules across clock changes. Berlin skips the hour from 02:00 to 03:00 on 29 March
    /// 2026, and repeats that hour on 25 October. Santiago skips midnight on 6 September. Lord
    /// Howe's clocks change by half an hour.
    #[rstest]
    #[case::skipped_hour(
        "Europe/Berlin 0 30 2 * * *",
        "2026-03-28T12:00:00Z",
        "2026-03-30T00:30:00Z"
    )]
    #[case::repeated_hour_first_time(
        "Europe/Berlin 0 30 2 * * *",
        "2026-10-24T12:00:00Z",
        "2026-10-25T00:30:00Z"
    )]
    #[case::repeated_hour_second_time(
        "Europe/Berlin 0 30 2 * * *",
        "2026-10-25T00:30:00Z",
        "2026-10-25T01:30:00Z"
    )]
    #[case::no_midnight(
        "America/Santiago 0 0 1 6 9 *",
        "2026-09-05T12:00:00Z",
        "2026-09-06T04:00:00Z"
    )]
    #[case::half_hour(
        "Australia/Lord_Howe 0 45 1 * * *",
        "2026-04-04T14:45:00Z",
        "2026-04-04T15:15:00Z"
    )]
    #[case::clocks_go_back_across_midnight(
        "America/St_Johns 0 30 0 * * 0",
        "2010-11-06T12:00:00Z",
        "2010-11-07T04:00:00Z"
    )]
    #[case::repeated_midnight(
        "America/St_Johns @weekly",
        "2010-11-07T02:30:00Z",
        "2010-11-07T03:30:00Z"
    )]
    fn follows_time_zone_clock_changes(
        #[case] schedule: &str,
        #[case] last: &str,
        #[case] expected: &str,
    ) {
        let schedule = format!("CRON_TZ={schedule}");
        assert_eq!(next(&schedule, last).as_deref(), Some(expected));
    }

    /// Checks that the next scheduled time always moves forward across a clock change. Covers all
    /// clock changes in all time zones from 1900 to 2040.
    #[test]
    fn advances_across_every_clock_change_of_every_zone() {
        let database = jiff::tz::TimeZoneDatabase::bundled();
        let [from, to] = ["1900-01-01T00:00Z", "2040-01-01T00:00Z"]
            .map(|time| time.parse::<Timestamp>().unwrap());
        for name in database.available() {
            let zone = database.get(name.as_str()).unwrap();
            let schedule: Schedule = format!("TZ={name} 0 0,30 0 * * *").parse().unwrap();
            let changes = zone.following(from).map(|change| change.timestamp());
            for change in changes.take_while(|change| *change < to) {
                let mut last = change - SignedDuration::from_hours(2);
                while last < change + SignedDuration::from_hours(2) {
                    let next = schedule.next(last).unwrap();
                    let local = zone.to_datetime(next);
                    assert!(next > last, "{name} after {last}");
                    assert_eq!((local.hour(), local.minute() % 30), (0, 0), "{name} {next}");
                    last = next;
                }
            }
        }
    }

    #[test]
    fn rejects_schedule_that_is_too_long() {
        let schedule = format!("{} * * * * *", "*,".repeat(MAX_LENGTH));
        let error = schedule.parse::<Schedule>().unwrap_err();
        assert_eq!(error, ScheduleError::Length);
    }

    #[test]
    fn accepts_all_time_zones_and_aliases() {
        let names = ["Etc/UTC", "GMT", "US/Pacific", "Asia/Calcutta"].map(ToOwned::to_owned);
        let database = jiff::tz::TimeZoneDatabase::bundled();
        let all = database.available().map(|name| name.to_string());
        for name in names.into_iter().chain(all) {
            let schedule = format!("TZ={name} @daily").parse::<Schedule>();
            assert!(schedule.is_ok(), "{schedule:?}");
        }
    }

    #[rstest]
    #[case::day_that_no_month_has("0 0 0 31 2 *")]
    #[case::no_day("0 0 0 , * *")]
    #[case::no_second(", * * * * *")]
    #[case::no_minute("TZ=Europe/Berlin * , * * * *")]
    #[case::no_hour("* * , * * *")]
    fn returns_none_if_no_time_matches(#[case] schedule: &str) {
        assert_eq!(next(schedule, "2026-01-01T00:00:00Z"), None);
        assert_eq!(next("@every 1h", "9999-12-30T21:59:59Z"), None);
    }

    #[rstest]
    #[case::empty("", "expected six fields")]
    #[case::five_fields("* * * * *", "expected six fields")]
    #[case::seven_fields("* * * * * * *", "expected six fields")]
    #[case::repetition("R5/PT30S", "expected six fields")]
    #[case::capital_descriptor("@Daily", "expected six fields")]
    #[case::second(
        "60 * * * * *",
        "second \"60\": expected *, a number or a range from 0 to 59"
    )]
    #[case::hour("* * 24 * * *", "hour \"24\"")]
    #[case::day("* * * 0 * *", "day of month \"0\"")]
    #[case::month("* * * * 13 *", "month \"13\"")]
    #[case::sunday_is_not_7("* * * * * 7", "day of week \"7\"")]
    #[case::descending("5-3 * * * * *", "second \"5-3\"")]
    #[case::step_of_zero("*/0 * * * * *", "second \"*/0\"")]
    #[case::name_of_another_field("* * * * mon *", "month \"mon\"")]
    #[case::no_number("a * * * * *", "second \"a\"")]
    #[case::every_without_unit("@every 5", "is not a duration")]
    #[case::every_with_two_spaces("@every  5s", "is not a duration")]
    #[case::unknown_zone("TZ=Mars/Base @daily", "unknown time zone \"Mars/Base\"")]
    #[case::lowercase_zone("TZ=europe/berlin @daily", "unknown time zone")]
    #[case::zone_alone("TZ=UTC", "expected six fields")]
    #[case::zone_and_space("TZ=UTC ", "expected six fields")]
    #[case::zone_of_every(
        "TZ=UTC @every 1s",
        "timezone is not supported for @every schedules: TZ=UTC @every 1s"
    )]
    fn rejects_invalid_schedule(#[case] schedule: &str, #[case] expected: &str) {
        let error = schedule.parse::<Schedule>().unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }

    proptest! {
        #[test]
        fn never_panics(text in r"(TZ=\S* )?@?[a-z*/,0-9? -]{0,30}", second in -1_i64 << 35..1 << 38) {
            if let (Ok(schedule), Ok(last)) = (text.parse::<Schedule>(), Timestamp::from_second(second)) {
                let is_every = matches!(schedule, Schedule::Every(_));
                let advances = |next| next > last || (is_every && next == last);
                prop_assert!(schedule.next(last).is_none_or(advances));
            }
        }

        /// Checks that the next scheduled time matches a minute-by-minute search around clock
        /// changes.
        #[test]
        fn matches_brute_force_search(
            hour in 0_i8..4,
            minute in 0_i8..60,
            zone in "Europe/Berlin|Australia/Lord_Howe|America/St_Johns",
            change in "2026-03-07|2026-03-28|2026-04-04|2026-10-03|2026-10-24|2026-10-31",
            start in 0_i64..1440,
        ) {
            let schedule = format!("TZ={zone} 0 {minute} {hour} * * *").parse::<Schedule>().unwrap();
            let after = |minutes| SignedDuration::from_mins(minutes);
            let last = format!("{change}T12:00:00Z").parse::<Timestamp>().unwrap() + after(start);
            let mut minutes = (1..).map(|minutes| last + after(minutes));
            let zone = jiff::tz::TimeZoneDatabase::bundled().get(&zone).unwrap();
            let expected = minutes.find(|at| {
                let local = zone.to_datetime(*at);
                (local.hour(), local.minute()) == (hour, minute)
            });
            prop_assert_eq!(schedule.next(last), expected);
        }
    }
}
