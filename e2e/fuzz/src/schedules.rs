//! Fuzzes schedules, due times and TTLs, in all time zones and years.
//!
//! The input is a zone index (2 bytes), an era (1 byte), a time within the era (8 bytes) and a
//! text. Numbers are big-endian.

use std::sync::LazyLock;

use bytes::Buf;
use jiff::{
    SignedDuration, Timestamp,
    tz::{Offset, TimeZone, TimeZoneDatabase},
};
use trilby_scheduler_core::schedule::{Schedule, instant};

const SECOND: SignedDuration = SignedDuration::from_secs(1);
/// The years 1840 to 2100, in Unix seconds. All irregular clock changes fall within this range.
const MODERN_ERA: (i64, i64) = (-4_102_444_800, 4_102_444_800);

static ZONES: LazyLock<Vec<TimeZone>> = LazyLock::new(|| {
    let database = TimeZoneDatabase::bundled();
    let mut names: Vec<_> = database.available().map(|name| name.to_string()).collect();
    names.sort();
    let zones = names.iter().map(|name| database.get(name).unwrap());
    zones.collect()
});

pub(crate) fn check(input: &[u8]) {
    let Some((mut header, text)) = input.split_at_checked(11) else {
        return;
    };
    let zone = &ZONES[usize::from(header.get_u16()) % ZONES.len()];
    let last = time(zone, header.get_u8(), header.get_u64());
    let text = String::from_utf8_lossy(text);
    check_instant(&text, last);
    let Ok(schedule) = text.parse::<Schedule>() else {
        return;
    };
    if let Schedule::Every(_) = schedule {
        assert!(schedule.next(last).is_none_or(|next| next >= last));
        return;
    }
    check_order(&schedule, last);
    let name = zone.iana_name().unwrap_or_default();
    if let Ok(zoned) = format!("TZ={name} {text}").parse() {
        check_order(&zoned, last);
        check_zone(&zoned, &schedule, zone, last);
    }
}

/// Derives a time from `number`. Era 0 selects any year, and era 1 selects [`MODERN_ERA`]. Era 2
/// selects a time up to 36 hours before a clock change in [`MODERN_ERA`].
fn time(zone: &TimeZone, era: u8, number: u64) -> Timestamp {
    let within = |(first, last): (i64, i64)| {
        let offset = number % (last.abs_diff(first) + 1);
        Timestamp::from_second(first + offset.cast_signed()).unwrap()
    };
    let modern = within(MODERN_ERA);
    match (era % 3, zone.following(modern).next()) {
        (0, _) => within((Timestamp::MIN.as_second(), Timestamp::MAX.as_second())),
        (2, Some(change)) => {
            change.timestamp() - SignedDuration::from_millis((number >> 37).cast_signed())
        }
        _ => modern,
    }
}

/// Checks that a timestamp keeps its value when it is formatted and parsed again.
fn check_instant(text: &str, base: Timestamp) {
    if let Ok(time) = instant(text, base) {
        assert_eq!(instant(&time.to_string(), base), Ok(time));
    }
}

/// Checks that the next scheduled time is later than `last` and has no fractional seconds. A search
/// that starts between `last` and that time must give the same result.
fn check_order(schedule: &Schedule, last: Timestamp) {
    let Some(next) = schedule.next(last) else {
        return;
    };
    assert!(next > last, "{next} does not follow {last}");
    assert_eq!(next.subsec_nanosecond(), 0);
    let halfway = last + next.duration_since(last) / 2;
    for start in [halfway, next - SignedDuration::from_nanos(1)] {
        assert_eq!(schedule.next(start), Some(next), "from {last} and {start}");
    }
}

/// Checks that a schedule with a time zone is due exactly when the local time matches its cron
/// expression. The reference is `utc`, which evaluates the same expression in UTC.
fn check_zone(zoned: &Schedule, utc: &Schedule, zone: &TimeZone, last: Timestamp) {
    let Some(next) = zoned.next(last) else {
        return;
    };
    // The first match after `start`, if the zone always had this offset.
    let first_match = |start: Timestamp, offset: Offset| {
        let shift = SignedDuration::from_secs(offset.seconds().into());
        let local = utc.next(start.checked_add(shift).ok()?)?;
        local.checked_sub(shift).ok()
    };
    let matched = first_match(next - SECOND, zone.to_offset(next));
    let is_representable = next < Timestamp::MAX - SignedDuration::from_hours(48)
        && next > Timestamp::MIN + SignedDuration::from_hours(48);
    assert!(
        matched == Some(next) || !is_representable,
        "{next} does not match the schedule"
    );
    for offset in [zone.to_offset(last), zone.to_offset(next)] {
        let due = first_match(last, offset).filter(|due| zone.to_offset(*due) == offset);
        assert!(due.is_none_or(|due| due >= next), "{due:?} was skipped");
    }
}
