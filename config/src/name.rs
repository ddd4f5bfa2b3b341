//! Validates the names of Kubernetes objects.
//!
//! Kubernetes clients do not escape the names that they insert into API request paths. A name such
//! as `../../bank/secrets/x` would therefore address a different object. Validate every
//! user-supplied name before using it in a request.

/// Maximum length of the name of most Kubernetes objects, in bytes.
const MAX_SUBDOMAIN_LEN: usize = 253;

/// Maximum length of a namespace or Service name, in bytes.
const MAX_LABEL_LEN: usize = 63;

/// Returns true if `name` is an RFC 1123 subdomain. Most Kubernetes objects must have a name in
/// this format, including Secrets, pods, service accounts and Dapr resources.
pub fn is_subdomain(name: &str) -> bool {
    name.len() <= MAX_SUBDOMAIN_LEN && name.split('.').all(is_part)
}

/// Returns true if `name` is an RFC 1123 label, the format of namespace and Service names.
pub fn is_label(name: &str) -> bool {
    name.len() <= MAX_LABEL_LEN && is_part(name)
}

fn is_part(part: &str) -> bool {
    let edge = |byte: &u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let bytes = part.as_bytes();
    bytes.first().is_some_and(edge)
        && bytes.last().is_some_and(edge)
        && bytes.iter().all(|byte| edge(byte) || *byte == b'-')
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::plain("redis", true, true)]
    #[case::one_character("a", true, true)]
    #[case::digits_and_dashes("0-a--9", true, true)]
    #[case::dots("sh.helm.release.v1.shop.v1", false, true)]
    #[case::empty("", false, false)]
    #[case::path_traversal("../../bank/secrets/x", false, false)]
    #[case::parent("..", false, false)]
    #[case::subresource("redis/status", false, false)]
    #[case::query("redis?watch=true", false, false)]
    #[case::escaped("redis%2fstatus", false, false)]
    #[case::selector("redis,metadata.namespace=bank", false, false)]
    #[case::upper_case("Redis", false, false)]
    #[case::non_ascii("rédis", false, false)]
    #[case::dash_first("-redis", false, false)]
    #[case::dash_last("redis-", false, false)]
    #[case::empty_part("a..b", false, false)]
    #[case::dot_last("a.", false, false)]
    fn accepts_only_valid_object_names(
        #[case] name: &str,
        #[case] label: bool,
        #[case] subdomain: bool,
    ) {
        assert_eq!((is_label(name), is_subdomain(name)), (label, subdomain));
    }

    #[rstest]
    #[case(63, true, true)]
    #[case(64, false, true)]
    #[case(253, false, true)]
    #[case(254, false, false)]
    fn length_is_bounded(#[case] length: usize, #[case] label: bool, #[case] subdomain: bool) {
        let name = "a".repeat(length);
        assert_eq!((is_label(&name), is_subdomain(&name)), (label, subdomain));
    }
}
