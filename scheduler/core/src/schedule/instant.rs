//! Parses due times and TTLs into timestamps.

use jiff::{SignedDuration, Span, Timestamp, civil::Date, fmt::temporal::Pieces, tz::TimeZone};
use trilby_config::GoDuration;

use super::error::MAX_LENGTH;

/// The error for a due time or TTL that cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "\"{0}\" is not a valid time: expected RFC 3339 (2026-04-24T11:42:22Z), \
     a duration such as 1h30m, or an ISO 8601 duration such as PT1H30M, without repetition"
)]
pub struct InstantError(String);

/// Parses `text` as a timestamp, or as a duration relative to `base`. A time after the end of the
/// range of [`Timestamp`] becomes [`Timestamp::MAX`].
///
/// # Errors
/// Fails if the text is neither a timestamp nor a duration, or is longer than [`MAX_LENGTH`].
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
    let padded = with_two_digit_hour(text);
    let date = padded.parse().ok().or_else(|| last_day(&padded));
    let found = date.or_else(duration).or_else(|| after_iso8601(text, base));
    found.ok_or_else(|| InstantError(text.to_owned()))
}

/// Pads an hour of one digit, which Go accepts in an RFC 3339 time.
fn with_two_digit_hour(text: &str) -> String {
    match text.split_once('T') {
        Some((date, time)) if time.find(':') == Some(1) => format!("{date}T0{time}"),
        _ => text.to_owned(),
    }
}

/// Returns [`Timestamp::MAX`] for a time on the last day of the year 9999.
///
/// A workflow sets its timer to that day when it waits indefinitely for an event, and .NET programs
/// use it for "never". [`Timestamp`] cannot represent that day, because its range ends one day earlier.
fn last_day(text: &str) -> Option<Timestamp> {
    let pieces = Pieces::parse(text).ok()?;
    (pieces.offset().is_some() && pieces.date().year() == Date::MAX.year())
        .then_some(Timestamp::MAX)
}

/// Adds an ISO 8601 duration to `base`. The format is `P[nY][nM][nW][nD][T[nH][nM][nS]]`, with an
/// optional `R0/` prefix. Trailing text without a designator is ignored, as in Dapr's
/// implementation.
fn after_iso8601(text: &str, base: Timestamp) -> Option<Timestamp> {
    let duration = match text.strip_prefix('R').and_then(|rest| rest.split_once('/')) {
        Some((repeats, duration)) if repeats.parse::<i32>().ok()? <= 0 => duration,
        Some(_) => return None,
        None => text,
    };
    let mut rest = duration.strip_prefix('P')?;
    let mut months = 0_i64;
    let mut days = 0_i64;
    let mut seconds = 0_i64;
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
    let time = add_date(base, months, days);
    let time = time.and_then(|time| time.checked_add(SignedDuration::from_secs(seconds)).ok());
    let is_forward = months >= 0 && days >= 0 && seconds >= 0;
    time.or(is_forward.then_some(Timestamp::MAX))
}

/// Splits `text` into the next number, its designator, and the remaining text.
fn part(text: &str) -> Option<(&str, &str, &str)> {
    let (number, rest) = text.split_at(text.find(['Y', 'M', 'W', 'D', 'T', 'H', 'S'])?);
    let (designator, rest) = rest.split_at(1);
    Some((number, designator, rest))
}

/// Adds months and then days, in UTC. As in Go, a day that does not exist in the month overflows
/// into the next month: one month after January 31 is March 2 or 3.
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
    #[case::never_in_dotnet("9999-12-31T23:59:59.9999999+00:00", Timestamp::MAX)]
    #[case::after_year_9999("P9999Y", Timestamp::MAX)]
    #[case::short_hour("2040-01-01T1:00:00Z", "2040-01-01T01:00:00Z")]
    #[case::go("1h30m", "2026-01-31T13:30:00Z")]
    #[case::zero("0", "2026-01-31T12:00:00Z")]
    #[case::past("-12h", "2026-01-31T00:00:00Z")]
    #[case::iso("P1Y2W3DT4H5M6S", "2027-02-17T16:05:06Z")]
    #[case::iso_without_repetition("R0/PT1S", "2026-01-31T12:00:01Z")]
    #[case::day_overflows_into_next_month("P1M", "2026-03-03T12:00:00Z")]
    #[case::unknown_designator("Pfoo", "2026-01-31T12:00:00Z")]
    #[case::no_designator("PT5", "2026-01-31T12:00:00Z")]
    fn parses_valid_time(#[case] text: &str, #[case] expected: Timestamp) {
        let base = "2026-01-31T12:00:00Z".parse().unwrap();
        assert_eq!(instant(text, base), Ok(expected));
    }

    #[rstest]
    #[case::empty("")]
    #[case::words("soon")]
    #[case::no_unit("5")]
    #[case::repetition("R5/PT1S")]
    #[case::date_designator_in_time_part("PT1Y")]
    #[case::fraction("PT1.5S")]
    #[case::before_the_range("P-99999Y")]
    #[case::no_such_day("2026-02-30T00:00:00Z")]
    fn rejects_invalid_time(#[case] text: &str) {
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
