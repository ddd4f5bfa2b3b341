//! Reads the output of `trilby scheduler recover`.

/// The flag that a refusal suggests once the administrator only has to accept the survivor's data.
pub const ACCEPT: &str = "--accept-data-as-of=";

/// Returns the time that follows [`ACCEPT`] in a refusal.
pub fn time_to_accept(refusal: &str) -> Option<&str> {
    let (_, rest) = refusal.split_once(ACCEPT)?;
    rest.split_inclusive('Z').next()
}
