//! Detects the daprd version of a sidecar. The version matters because daprd exits on an unknown
//! flag.

use std::fmt;

/// A Dapr release version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release {
    /// Major, minor and patch version numbers.
    numbers: [u16; 3],
    /// False for a release candidate, which may lack features of the final release.
    is_final: bool,
}

// === impl Release ===

impl Release {
    /// Returns the final release with these major, minor and patch numbers.
    pub const fn new(numbers: [u16; 3]) -> Self {
        Self {
            numbers,
            is_final: true,
        }
    }

    /// Returns the major and minor version numbers, which determine compatibility.
    pub const fn minor(self) -> (u16, u16) {
        let [major, minor, _] = self.numbers;
        (major, minor)
    }

    /// Returns true if this daprd can hold a lease from placement (docs/adr/0014).
    ///
    /// A LOCK blocks all actor calls in 1.17, and before 1.18.5 daprd keeps serving after its timer
    /// has expired. Check the source of a newer release before you extend the range.
    pub fn supports_leases(self) -> bool {
        self.is_final && ([1, 18, 5]..[1, 20, 0]).contains(&self.numbers)
    }

    /// Parses the release from the tag of `image`. Returns `None` if the tag is missing or is not a
    /// version, such as `latest`.
    pub fn of(image: &str) -> Option<Self> {
        let name = image.split('@').next()?.rsplit('/').next()?;
        let (_, tag) = name.split_once(':')?;
        Self::parse(tag)
    }

    /// Parses an image tag or a version, such as `1.18.2`. Returns `None` for any other text.
    pub fn parse(tag: &str) -> Option<Self> {
        // The tag may have a platform or variant suffix, as in 1.18.3-mariner.
        let (version, rest) = tag.split_once('-').unwrap_or((tag, ""));
        let numbers = version.split('.').map(|number| number.parse().ok());
        let numbers: Vec<u16> = numbers.collect::<Option<_>>()?;
        Some(Self {
            numbers: numbers.try_into().ok()?,
            is_final: !rest.starts_with("rc"),
        })
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.numbers;
        write!(f, "{major}.{minor}.{patch}")
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::same("ghcr.io/dapr/daprd:1.18.3", true)]
    #[case::newer("daprd:1.19.0", true)]
    #[case::older("daprd:1.18.2", false)]
    #[case::many_digits("daprd:1.18.10", true)]
    #[case::variant("registry:5000/daprd:1.18.3-mariner", true)]
    #[case::digest("daprd:1.18.3@sha256:12", true)]
    #[case::candidate("daprd:1.18.3-rc.2", false)]
    #[case::name("daprd:edge", false)]
    #[case::no_tag("registry:5000/daprd", false)]
    #[case::digest_alone("daprd@sha256:12", false)]
    #[case::too_short("daprd:1.19", false)]
    #[case::empty("", false)]
    fn compares_image_tag_with_minimum_release(#[case] image: &str, #[case] expected: bool) {
        let since = Release::new([1, 18, 3]);
        assert_eq!(Release::of(image) >= Some(since), expected);
    }

    #[rstest]
    #[case("1.17.21", false)]
    #[case("1.18.4", false)]
    #[case("1.18.5", true)]
    #[case("1.19.0-rc.1", false)]
    #[case("1.19.3", true)]
    #[case("1.20.0", false)]
    fn only_known_releases_support_leases(#[case] version: &str, #[case] expected: bool) {
        assert_eq!(Release::parse(version).unwrap().supports_leases(), expected);
    }
}
