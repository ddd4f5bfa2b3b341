//! The component types that are built into daprd.

use super::values::nearest;

const TYPES: &str = include_str!("component_types.txt");

/// The component versions that daprd accepts by default. They apply to every component type that
/// has no explicit version list (Dapr: `pkg/components/versioning.go`).
const DEFAULT_VERSIONS: [&str; 3] = ["", "v0", "v1"];

/// Describes whether a component type and version are built into daprd.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Support {
    BuiltIn,
    /// The type is built into newer daprd releases. The value is the first release that includes
    /// the type.
    Since(&'static str),
    /// The type is built in, but not in the requested version. The value lists the supported
    /// versions.
    OtherVersions(Vec<&'static str>),
    /// The type is not built in. The value is the name of a similar built-in type, if there is one.
    Unknown(Option<&'static str>),
}

/// Looks up daprd's support for a component type and version. The lookup ignores case, as daprd
/// does.
pub(super) fn support(name: &str, version: &str) -> Support {
    let name = name.to_lowercase();
    let version = version.to_lowercase();
    let Some((_, details)) = all().find(|(known, _)| *known == name) else {
        return Support::Unknown(nearest(&name, all().map(|(known, _)| known)));
    };
    let mut details = details.split_whitespace();
    let versions: Vec<&str> = details
        .by_ref()
        .take_while(|word| *word != "since")
        .collect();
    if versions.is_empty() && !DEFAULT_VERSIONS.contains(&&*version) {
        return Support::OtherVersions(vec!["v1"]);
    }
    if !versions.is_empty() && !version.is_empty() && !versions.contains(&&*version) {
        return Support::OtherVersions(versions);
    }
    details.next().map_or(Support::BuiltIn, Support::Since)
}

/// Returns a pair for each built-in type: the type's name and the rest of its line in
/// `component_types.txt`.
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
    fn looks_up_type_and_version(
        #[case] name: &str,
        #[case] version: &str,
        #[case] expected: Support,
    ) {
        assert_eq!(support(name, version), expected);
    }
}
