//! Determines whether a daprd can hold a lease from placement, and for how long (docs/adr/0014).

use std::time::Duration;

use trilby_config::GoDuration;

use crate::Release;

/// The duration of a lease if daprd's command line sets none.
pub const DAPRD_DEFAULT: Duration = Duration::from_secs(30);
/// The shortest duration that survives the delay of several renewals.
const MINIMUM: Duration = Duration::from_secs(10);
/// daprd's flag for the time after which it stops its actors, unless it gets another order.
const FLAG: &str = "actors-disseminate-timeout";

/// Returns the duration of the lease that a daprd container can hold, or `None` if it must get none.
pub fn duration<'a>(image: &str, arguments: impl IntoIterator<Item = &'a str>) -> Option<Duration> {
    Release::of(image).filter(|release| release.supports_leases())?;
    let mut duration = DAPRD_DEFAULT;
    let mut arguments = arguments.into_iter();
    while let Some(argument) = arguments.next() {
        let value = match argument.trim_start_matches('-').strip_prefix(FLAG) {
            Some("") => arguments.next()?,
            Some(rest) => rest.strip_prefix('=')?,
            None => continue,
        };
        duration = value.parse::<GoDuration>().ok()?.as_std()?;
    }
    (duration >= MINIMUM).then_some(duration)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::default("daprd:1.18.12", "--app-id a", Some(30))]
    #[case::separate_value("daprd:1.18.12", "--actors-disseminate-timeout 15s", Some(15))]
    #[case::single_dash("daprd:1.19.3", "-actors-disseminate-timeout=1m", Some(60))]
    #[case::too_short("daprd:1.18.12", "--actors-disseminate-timeout=3s", None)]
    #[case::variable("daprd:1.18.12", "--actors-disseminate-timeout $(TIME)", None)]
    #[case::old_release("daprd:1.17.21", "", None)]
    #[case::unknown_release("daprd@sha256:12", "", None)]
    fn reads_the_duration_from_the_container(
        #[case] image: &str,
        #[case] arguments: &str,
        #[case] seconds: Option<u64>,
    ) {
        let expected = seconds.map(Duration::from_secs);
        assert_eq!(duration(image, arguments.split(' ')), expected);
    }
}
