//! Decides which servers bypass the proxy from the environment. The rules are those of Go's HTTP
//! client, which kubectl uses. hyper-util's matcher follows curl's rules instead.

use std::net::IpAddr;

/// Returns true if `host` is a loopback address or matches an entry of the comma-separated
/// `no_proxy`. Invalid entries match nothing.
pub(super) fn applies(host: &str, port: u16, no_proxy: &str) -> bool {
    let host = host.to_ascii_lowercase();
    let no_proxy = no_proxy.to_ascii_lowercase();
    let mut entries = no_proxy.split(',').map(str::trim);
    host == "localhost"
        || ip(&host).is_some_and(|address| address.is_loopback())
        || entries.any(|entry| entry == "*" || matches(&host, port, entry))
}

fn matches(host: &str, port: u16, entry: &str) -> bool {
    if let Some((network, prefix)) = entry.split_once('/') {
        return is_in_network(host, network, prefix).unwrap_or(false);
    }
    let name = match entry.rsplit_once(':') {
        // The last group of an IPv6 address without brackets is not a port.
        Some(_) if ip(entry).is_some() => entry,
        Some((name, only)) if only.parse() == Ok(port) => name,
        Some(_) => return false,
        None => entry,
    };
    match ip(host) {
        Some(address) => ip(name) == Some(address),
        None => is_in_domain(host, name),
    }
}

/// Returns true if `host` is `domain` or one of its subdomains. A domain that starts with `.` or
/// `*.` matches only subdomains.
fn is_in_domain(host: &str, domain: &str) -> bool {
    let parent = domain
        .strip_prefix("*.")
        .or_else(|| domain.strip_prefix('.'));
    let labels = host.strip_suffix(parent.unwrap_or(domain));
    !domain.is_empty() && (host == domain || labels.is_some_and(|labels| labels.ends_with('.')))
}

fn is_in_network(host: &str, network: &str, prefix: &str) -> Option<bool> {
    let common_bits = match (ip(host)?, ip(network)?) {
        (IpAddr::V4(host), IpAddr::V4(network)) => {
            (host.to_bits() ^ network.to_bits()).leading_zeros()
        }
        (IpAddr::V6(host), IpAddr::V6(network)) => {
            (host.to_bits() ^ network.to_bits()).leading_zeros()
        }
        _ => return None,
    };
    Some(common_bits >= prefix.parse().ok()?)
}

/// Parses an IP address. An IPv6 address may be in brackets.
fn ip(text: &str) -> Option<IpAddr> {
    let address: IpAddr = text.trim_matches(['[', ']']).parse().ok()?;
    Some(address.to_canonical())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("localhost", "", true)]
    #[case("127.0.0.2", "", true)]
    #[case("[::1]", "", true)]
    #[case("api.example.", ",", false)]
    #[case("api.example", "other, *", true)]
    #[case("API.example", "api.EXAMPLE", true)]
    #[case("api.example", "example", true)]
    #[case("api.example", ".example", true)]
    #[case("api.example", "*.example", true)]
    #[case("api.example", ".api.example", false)]
    #[case("api.example", "ample", false)]
    #[case("api.example", "*example", false)]
    #[case("api.example", "example:6443", true)]
    #[case("api.example", "example:443", false)]
    #[case("10.96.0.1", "10.96.0.1", true)]
    #[case("10.96.0.1", "0.1", false)]
    #[case("10.96.0.1", "*", true)]
    #[case("[::ffff:10.96.0.1]", "10.96.0.0/12", true)]
    #[case("10.96.0.1", "10.96.0.0/12", true)]
    #[case("10.112.0.1", "10.96.0.0/12", false)]
    #[case("10.96.0.1", "0.0.0.0/0", true)]
    #[case("10.96.0.1", "10.96.0.1/33,::/0,a/b", false)]
    #[case("[fd00::1]", "fd00:0::1", true)]
    #[case("[fd00::1]", "[fd00::1]:6443", true)]
    #[case("[fd00::1]", "fd00::/8", true)]
    fn matches_loopback_and_no_proxy(
        #[case] host: &str,
        #[case] no_proxy: &str,
        #[case] expected: bool,
    ) {
        assert_eq!(applies(host, 6443, no_proxy), expected);
    }
}
