//! The known vulnerabilities of daprd, from Dapr's release notes.
//!
//! Update the table when Dapr publishes a security fix for daprd.

use trilby_model::Release;

/// A vulnerability of daprd.
struct Vulnerability {
    summary: &'static str,
    /// The first minor version that is known to be affected.
    since: (u16, u16),
    /// The first release of each minor version that has the fix, oldest first. Minor versions after
    /// the last of these are not affected.
    fixes: &'static [[u16; 3]],
}

/// The releases that fix several vulnerabilities at once, including unlimited metadata writes.
const METADATA_FIXES: &[[u16; 3]] = &[[1, 17, 19], [1, 18, 10], [1, 19, 1]];

/// Minor versions before `since` may be affected too, but their release notes were not available.
const VULNERABILITIES: [Vulnerability; 13] = [
    Vulnerability {
        summary: "API token authentication can be bypassed (GHSA-59m6-82qm-vqgj)",
        since: (1, 11),
        fixes: &[[1, 11, 2]],
    },
    Vulnerability {
        summary: "gRPC authorization can be bypassed (CVE-2026-33186)",
        since: (1, 17),
        fixes: &[[1, 17, 3]],
    },
    Vulnerability {
        summary: "path traversal bypasses access control",
        since: (1, 16),
        fixes: &[[1, 16, 14], [1, 17, 5]],
    },
    Vulnerability {
        summary: "encoded paths bypass access control",
        since: (1, 17),
        fixes: &[[1, 17, 16], [1, 18, 6]],
    },
    Vulnerability {
        summary: "caller headers and workflow results can be forged",
        since: (1, 18),
        fixes: &[[1, 18, 6]],
    },
    Vulnerability {
        summary: "compromised CA keys are trusted for outbound TLS",
        since: (1, 18),
        fixes: &[[1, 18, 8]],
    },
    Vulnerability {
        summary: "proxied gRPC calls bypass access control",
        since: (1, 17),
        fixes: METADATA_FIXES,
    },
    Vulnerability {
        summary: "metadata writes on port 3501 can exhaust memory",
        since: (1, 17),
        fixes: METADATA_FIXES,
    },
    Vulnerability {
        summary: "percent-encoding and path parameters evade deny rules",
        since: (1, 17),
        fixes: METADATA_FIXES,
    },
    Vulnerability {
        summary: "an encoded health path bypasses the API token",
        since: (1, 17),
        fixes: METADATA_FIXES,
    },
    Vulnerability {
        summary: "a malformed value in an encrypted state store crashes daprd",
        since: (1, 17),
        fixes: METADATA_FIXES,
    },
    Vulnerability {
        summary: "go-jose allows a denial of service (CVE-2026-116586, CVE-2026-116587)",
        since: (1, 18),
        fixes: &[[1, 18, 11], [1, 19, 2]],
    },
    // The notes of the corresponding release of 1.19 were not available.
    Vulnerability {
        summary: "other apps can call actors across namespaces, forge workflow events and crash daprd",
        since: (1, 18),
        fixes: &[[1, 18, 12]],
    },
];

/// Returns the summary of each known vulnerability of a release, with the release that fixes it.
pub(crate) fn of(release: Release) -> impl Iterator<Item = (&'static str, Release)> {
    let candidates = VULNERABILITIES
        .iter()
        .filter(move |known| release.minor() >= known.since);
    candidates.filter_map(move |known| Some((known.summary, missing_fix(known.fixes, release)?)))
}

/// Returns true if any client of port 3501 can write to the metadata of this release.
pub(crate) fn has_writable_metadata(release: Release) -> bool {
    missing_fix(METADATA_FIXES, release).is_some()
}

/// Returns the nearest release among `fixes`, unless `release` already has the fix.
fn missing_fix(fixes: &[[u16; 3]], release: Release) -> Option<Release> {
    let mut fixes = fixes.iter().copied().map(Release::new);
    let fix = fixes.find(|fix| fix.minor() >= release.minor())?;
    (release < fix).then_some(fix)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case([1, 16, 13], &["1.16.14"])]
    #[case([1, 16, 14], &[])]
    #[case([1, 17, 0], &["1.17.3", "1.17.5", "1.17.16", "1.17.19"])]
    #[case([1, 17, 19], &[])]
    #[case([1, 18, 2], &["1.18.6", "1.18.8", "1.18.10", "1.18.11", "1.18.12"])]
    #[case([1, 18, 9], &["1.18.10", "1.18.11", "1.18.12"])]
    #[case([1, 18, 11], &["1.18.12"])]
    #[case([1, 18, 12], &[])]
    #[case([1, 19, 0], &["1.19.1", "1.19.2"])]
    #[case([1, 19, 2], &[])]
    fn names_the_fixes_in_the_same_minor_version(
        #[case] release: [u16; 3],
        #[case] expected: &[&str],
    ) {
        let mut fixes: Vec<_> = of(Release::new(release))
            .map(|(_, fix)| fix.to_string())
            .collect();
        fixes.dedup();
        assert_eq!(fixes, expected);
    }

    #[test]
    fn default_sidecar_of_the_chart_has_no_known_vulnerability() {
        let rendered = include_str!("../../../../charts/tests/default/rendered.yaml");
        let mut words = rendered.split(['"', '\n']);
        let image = words.find(|word| word.contains("/daprd:")).unwrap();
        let release = Release::of(image).unwrap();
        assert_eq!(of(release).collect::<Vec<_>>(), []);
    }
}
