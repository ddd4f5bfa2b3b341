//! Parses trust domains from requests, flags and Configurations.

use trilby_identity_core::{SpiffeIdError, TrustDomain};

/// Parses a trust domain from its name or from a full SPIFFE ID.
///
/// Like Dapr's SPIFFE library, this function rejects uppercase letters and does not convert them.
/// Each trust domain therefore has exactly one spelling.
///
/// # Errors
/// Fails if `text` is empty or contains characters that are invalid in a trust domain.
pub fn parse(text: &str) -> Result<TrustDomain, SpiffeIdError> {
    let domain = TrustDomain::new(text)?;
    let name = text.strip_prefix("spiffe://").unwrap_or(text);
    match name.strip_prefix(domain.as_str()) {
        Some(rest) if rest.is_empty() || rest.starts_with('/') => Ok(domain),
        _ => Err(SpiffeIdError::BadTrustDomainChar),
    }
}

/// Parses a trust domain. An empty string means `public`, the default trust domain of workloads.
///
/// # Errors
/// Fails if `text` contains characters that are invalid in a trust domain.
pub fn parse_or_public(text: &str) -> Result<TrustDomain, SpiffeIdError> {
    parse(if text.is_empty() { "public" } else { text })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::plain("cluster.local", "cluster.local")]
    #[case::underscore("a_b-c.1", "a_b-c.1")]
    #[case::id("spiffe://cluster.local/ns/a/b", "cluster.local")]
    #[case::empty("", "public")]
    #[case::capital("Cluster.local", "rejected")]
    #[case::space("a b", "rejected")]
    #[case::slash("a/b", "rejected")]
    #[case::scheme("https://a", "rejected")]
    fn parses_trust_domains(#[case] text: &str, #[case] expected: &str) {
        let domain = parse_or_public(text);
        let domain = domain.as_ref().map_or("rejected", TrustDomain::as_str);
        assert_eq!(domain, expected);
    }
}
