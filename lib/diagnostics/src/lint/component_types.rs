//! Which types of components daprd has built in.

use super::nearest;

const TYPES: &str = include_str!("component_types.txt");

/// Versions of a type that names none (Dapr: `pkg/components/versioning.go`).
const INITIAL: [&str; 3] = ["", "v0", "v1"];

/// How daprd takes a type and version.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Support {
    BuiltIn,
    /// This release of daprd is the first that has it.
    Since(&'static str),
    /// The type is there in these versions alone.
    OtherVersions(Vec<&'static str>),
    /// There is no such type, but this one is spelt much like it.
    Unknown(Option<&'static str>),
}

/// How daprd takes a type and version; it compares both without regard to case.
pub(super) fn support(name: &str, version: &str) -> Support {
    let (name, version) = (name.to_lowercase(), version.to_lowercase());
    let Some((_, details)) = all().find(|(known, _)| *known == name) else {
        return Support::Unknown(nearest(&name, all().map(|(known, _)| known)));
    };
    let mut details = details.split_whitespace();
    let versions: Vec<&str> = details.by_ref().take_while(|it| *it != "since").collect();
    if versions.is_empty() && !INITIAL.contains(&&*version) {
        return Support::OtherVersions(vec!["v1"]);
    }
    if !versions.is_empty() && !version.is_empty() && !versions.contains(&&*version) {
        return Support::OtherVersions(versions);
    }
    details.next().map_or(Support::BuiltIn, Support::Since)
}

/// Name and details of each type.
fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = TYPES.lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| line.split_once(' ').unwrap_or((line, "")))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("state.redis", "v1", Support::BuiltIn)]
    #[case("state.Redis", "", Support::BuiltIn)]
    #[case("state.redis", "v2", Support::OtherVersions(vec!["v1"]))]
    #[case("state.postgresql", "", Support::BuiltIn)]
    #[case("state.postgresql", "V2", Support::BuiltIn)]
    #[case("state.postgresql", "v3", Support::OtherVersions(vec!["v1", "v2"]))]
    #[case("state.yugabytedb", "v1", Support::OtherVersions(vec!["v2"]))]
    #[case("vector.meilisearch", "v1", Support::Since("1.19.0"))]
    #[case("state.rediss", "v1", Support::Unknown(Some("state.redis")))]
    #[case("stat.redis", "v1", Support::Unknown(Some("state.redis")))]
    #[case("state.our-own-store", "v1", Support::Unknown(None))]
    fn types_are_looked_up(#[case] name: &str, #[case] version: &str, #[case] expected: Support) {
        assert_eq!(support(name, version), expected);
    }
}
