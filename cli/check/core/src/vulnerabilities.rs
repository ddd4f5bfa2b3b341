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

/// Minor versions before `since` may be affected too, but their release notes were not available.
const VULNERABILITIES: [Vulnerability; 5] = [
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
        summary: "caller headers and workflow results can be forged, and encoded paths bypass access control",
        since: (1, 18),
        fixes: &[[1, 18, 6]],
    },
    Vulnerability {
        summary: "compromised CA keys are trusted for outbound TLS",
        since: (1, 18),
        fixes: &[[1, 18, 8]],
    },
];

/// Returns the summary of each known vulnerability of a release, with the release that fixes it.
pub(crate) fn of(release: Release) -> impl Iterator<Item = (&'static str, Release)> {
    let candidates = VULNERABILITIES
        .iter()
        .filter(move |known| release.minor() >= known.since);
    candidates.filter_map(move |known| {
        let mut fixes = known.fixes.iter().copied().map(Release::new);
        let fix = fixes.find(|fix| fix.minor() >= release.minor())?;
        (release < fix).then_some((known.summary, fix))
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case([1, 16, 13], &["1.16.14"])]
    #[case([1, 16, 14], &[])]
    #[case([1, 17, 0], &["1.17.3", "1.17.5"])]
    #[case([1, 18, 2], &["1.18.6", "1.18.8"])]
    #[case([1, 18, 8], &[])]
    #[case([1, 19, 0], &[])]
    fn names_the_fixes_in_the_same_minor_version(
        #[case] release: [u16; 3],
        #[case] expected: &[&str],
    ) {
        let fixes: Vec<_> = of(Release::new(release))
            .map(|(_, fix)| fix.to_string())
            .collect();
        assert_eq!(fixes, expected);
    }
}
