//! Trust domains as callers write them.

use trilby_identity_core::{SpiffeIdError, TrustDomain};

/// Reads a trust domain, also from a whole SPIFFE ID; capital letters are refused as Dapr's
/// SPIFFE library does, rather than folded, so that one domain has one spelling.
///
/// # Errors
/// If the text is empty or has characters that no trust domain has.
pub fn parse(text: &str) -> Result<TrustDomain, SpiffeIdError> {
    let domain = TrustDomain::new(text)?;
    let name = text.strip_prefix("spiffe://").unwrap_or(text);
    match name.strip_prefix(domain.as_str()) {
        Some(rest) if rest.is_empty() || rest.starts_with('/') => Ok(domain),
        _ => Err(SpiffeIdError::BadTrustDomainChar),
    }
}

/// Reads a trust domain; an empty one means `public`, where workloads live that ask for nothing
/// else.
///
/// # Errors
/// As [`parse`].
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
    #[case::capital("Cluster.local", "refused")]
    #[case::space("a b", "refused")]
    #[case::slash("a/b", "refused")]
    #[case::scheme("https://a", "refused")]
    fn reads(#[case] text: &str, #[case] expected: &str) {
        let domain = parse_or_public(text);
        let domain = domain.as_ref().map_or("refused", TrustDomain::as_str);
        assert_eq!(domain, expected);
    }
}
