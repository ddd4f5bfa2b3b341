//! The errors in a schedule.

use trilby_config::duration::DurationError;

/// Maximum length of a schedule, due time or TTL, in bytes.
///
/// The limit saves CPU time, because a schedule is parsed again each time the job fires. For
/// comparison, a cron expression that lists every value is about 600 bytes.
pub const MAX_LENGTH: usize = 1024;

/// The reason why a schedule cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ScheduleError {
    /// The schedule has neither six fields nor a known descriptor.
    #[error(
        "expected six fields (second, minute, hour, day of month, month, day of week), \
         @yearly, @monthly, @weekly, @daily, @hourly or @every <duration>, not \"{0}\""
    )]
    Form(String),
    /// The text is longer than [`MAX_LENGTH`].
    #[error("the schedule is longer than {MAX_LENGTH} bytes")]
    Length,
    /// A field of the cron expression is invalid.
    #[error(transparent)]
    Field(#[from] FieldError),
    /// The duration after `@every` is invalid.
    #[error(transparent)]
    Every(#[from] DurationError),
    /// The time zone is not in the IANA database.
    #[error("unknown time zone \"{0}\"")]
    Zone(String),
    /// An `@every` schedule has a time zone, although a time zone has no effect on an interval. The
    /// error text is part of the API contract.
    #[error("timezone is not supported for @every schedules: {0}")]
    ZoneOfEvery(String),
}

/// The error for an invalid field in a cron expression.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{field} \"{item}\": expected *, a number or a range from {min} to {max}, \
     and a step of 1 or more"
)]
pub struct FieldError {
    pub(super) field: &'static str,
    pub(super) item: String,
    pub(super) min: u8,
    pub(super) max: u8,
}
