//! Points in time, as due times and times to live name them.

use jiff::{
    SignedDuration, Span, Timestamp,
    civil::{Date, DateTime},
    tz::TimeZone,
};
use trilby_config::GoDuration;

use super::MAX_LENGTH;

/// A text is no point in time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "\"{0}\" is no point in time: expected RFC 3339 (2026-04-24T11:42:22Z), \
     a duration such as 1h30m, or an ISO 8601 duration such as PT1H30M, without repetition"
)]
pub struct InstantError(String);

/// The point in time that `text` means: a date, or a duration from `base`.
///
/// # Errors
/// If the text is neither, is longer than [`MAX_LENGTH`], or is beyond the year 9999.
pub fn instant(text: &str, base: Timestamp) -> Result<Timestamp, InstantError> {
    if text.len() > MAX_LENGTH {
        let start = &text[..text.floor_char_boundary(MAX_LENGTH)];
        return Err(InstantError(format!("{start}...")));
    }
    let duration = || {
        let duration: GoDuration = text.parse().ok()?;
        let duration = SignedDuration::from_nanos(duration.as_nanos());
        base.checked_add(duration).ok()
    };
    let date = text.parse().ok().or_else(|| last_day(text));
    let found = date.or_else(duration).or_else(|| after_iso8601(text, base));
    found.ok_or_else(|| InstantError(text.to_owned()))
}

/// The end of time, for the last day of the year 9999: a workflow that waits for an event without end
/// sets its timer for that, and a [`Timestamp`] ends a day before.
fn last_day(text: &str) -> Option<Timestamp> {
    let local: DateTime = text.strip_suffix('Z')?.parse().ok()?;
    (local.year() == DateTime::MAX.year()).then_some(Timestamp::MAX)
}

/// `base` and an ISO 8601 duration `P[nY][nM][nW][nD][T[nH][nM][nS]]`, which `R0/` may precede.
/// What has no designator is ignored, as the original does.
fn after_iso8601(text: &str, base: Timestamp) -> Option<Timestamp> {
    let duration = match text.strip_prefix('R').and_then(|it| it.split_once('/')) {
        Some((repeats, duration)) if repeats.parse::<i32>().ok()? <= 0 => duration,
        Some(_) => return None,
        None => text,
    };
    let mut rest = duration.strip_prefix('P')?;
    let (mut months, mut days, mut seconds) = (0_i64, 0_i64, 0_i64);
    let mut in_time = false;
    while let Some((number, designator, after)) = part(rest) {
        rest = after;
        if designator == "T" && number.is_empty() && !in_time {
            in_time = true;
            continue;
        }
        let number = i64::from(number.parse::<i32>().ok()?);
        match (in_time, designator) {
            (false, "Y") => months += 12 * number,
            (false, "M") => months += number,
            (false, "W") => days += 7 * number,
            (false, "D") => days += number,
            (true, "H") => seconds += 3_600 * number,
            (true, "M") => seconds += 60 * number,
            (true, "S") => seconds += number,
            _ => return None,
        }
    }
    add_date(base, months, days)?
        .checked_add(SignedDuration::from_secs(seconds))
        .ok()
}

/// The next number and its designator, and what follows.
fn part(text: &str) -> Option<(&str, &str, &str)> {
    let (number, rest) = text.split_at(text.find(['Y', 'M', 'W', 'D', 'T', 'H', 'S'])?);
    let (designator, rest) = rest.split_at(1);
    Some((number, designator, rest))
}

/// Adds months, then days, in UTC. A day that its month lacks counts on into the next one, as in
/// Go: a month after 31 January is 2 or 3 March.
fn add_date(base: Timestamp, months: i64, days: i64) -> Option<Timestamp> {
    let local = TimeZone::UTC.to_datetime(base);
    let first: Date = local.date().first_of_month();
    let days = i64::from(local.day()) - 1 + days;
    let months = Span::new().try_months(months).ok()?;
    let days = Span::new().try_days(days).ok()?;
    let date = first.checked_add(months).ok()?.checked_add(days).ok()?;
    TimeZone::UTC
        .to_timestamp(date.to_datetime(local.time()))
        .ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::date("2024-04-24T11:42:22Z", "2024-04-24T11:42:22Z")]
    #[case::offset("2024-04-24T11:42:22.5+02:00", "2024-04-24T09:42:22.5Z")]
    #[case::never("9999-12-31T23:59:59.999999999Z", Timestamp::MAX)]
    #[case::go("1h30m", "2026-01-31T13:30:00Z")]
    #[case::zero("0", "2026-01-31T12:00:00Z")]
    #[case::past("-12h", "2026-01-31T00:00:00Z")]
    #[case::iso("P1Y2W3DT4H5M6S", "2027-02-17T16:05:06Z")]
    #[case::iso_without_repetition("R0/PT1S", "2026-01-31T12:00:01Z")]
    #[case::a_day_that_the_month_lacks("P1M", "2026-03-03T12:00:00Z")]
    #[case::unknown_designator("Pfoo", "2026-01-31T12:00:00Z")]
    #[case::no_designator("PT5", "2026-01-31T12:00:00Z")]
    fn reads(#[case] text: &str, #[case] expected: Timestamp) {
        let base = "2026-01-31T12:00:00Z".parse().unwrap();
        assert_eq!(instant(text, base), Ok(expected));
    }

    #[rstest]
    #[case::empty("")]
    #[case::words("soon")]
    #[case::no_unit("5")]
    #[case::repetition("R5/PT1S")]
    #[case::minutes_as_date("PT1Y")]
    #[case::fraction("PT1.5S")]
    #[case::beyond_all_years("P9999Y")]
    #[case::no_such_day("2026-02-30T00:00:00Z")]
    fn refuses(#[case] text: &str) {
        let base = "2026-01-31T12:00:00Z".parse().unwrap();
        assert_eq!(instant(text, base), Err(InstantError(text.to_owned())));
    }

    proptest! {
        #[test]
        fn never_panics(text in "[-R0-9/PYMWDTHS.]{0,12}|.*", second in -1_i64 << 35..1 << 37) {
            let _ = instant(&text, Timestamp::from_second(second).unwrap());
        }
    }
}
