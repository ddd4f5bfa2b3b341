//! Parses the values of listen-address flags.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// An error for a listen-address flag whose value is not a valid address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "\"{0}\" is not a listen address: expected an IP address, localhost, or an empty string for \
     all interfaces"
)]
pub struct ListenAddressError(String);

/// Returns the socket addresses to bind, given the value of a listen-address flag and a port.
///
/// An empty string means all IPv4 and IPv6 addresses. If the kernel lacks IPv6, only IPv4 is bound.
/// `localhost` means both the IPv4 and the IPv6 loopback address, because clients may try either.
/// An IPv6 address may be enclosed in brackets.
///
/// # Errors
/// Fails unless `address` is an empty string, `localhost` or an IP address.
pub fn addresses(address: &str, port: u16) -> Result<Vec<SocketAddr>, ListenAddressError> {
    let hosts: Vec<IpAddr> = match address {
        "" => vec![Ipv6Addr::UNSPECIFIED.into(), Ipv4Addr::UNSPECIFIED.into()],
        "localhost" => vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
        _ => vec![parse(address)?],
    };
    Ok(hosts
        .into_iter()
        .map(|host| SocketAddr::new(host, port))
        .collect())
}

fn parse(address: &str) -> Result<IpAddr, ListenAddressError> {
    let bare = address
        .strip_prefix('[')
        .and_then(|text| text.strip_suffix(']'));
    bare.unwrap_or(address)
        .parse()
        .map_err(|_| ListenAddressError(address.into()))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::all("", &["[::]:80", "0.0.0.0:80"])]
    #[case::v4("127.0.0.1", &["127.0.0.1:80"])]
    #[case::v6("::1", &["[::1]:80"])]
    #[case::brackets("[::1]", &["[::1]:80"])]
    #[case::name("localhost", &["127.0.0.1:80", "[::1]:80"])]
    fn parses_listen_address(#[case] address: &str, #[case] expected: &[&str]) {
        let found = addresses(address, 80).unwrap();
        assert_eq!(
            found.iter().map(ToString::to_string).collect::<Vec<_>>(),
            expected
        );
    }

    #[test]
    fn rejects_other_host_names() {
        assert!(addresses("nowhere.example", 80).is_err());
    }
}
