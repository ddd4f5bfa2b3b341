//! IP address ranges that restrict which clients may connect.

use std::net::IpAddr;

pub use ipnet::IpNet;

/// Error for a string that is neither an IP address nor a CIDR range.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("\"{0}\" is not an IP address or a CIDR range such as 10.244.0.0/16")]
pub struct InvalidRange(String);

/// Parses a CIDR range such as `10.244.0.0/16`, or a single IP address.
///
/// # Errors
/// Fails if `text` is neither.
pub fn parse_range(text: &str) -> Result<IpNet, InvalidRange> {
    // The parser of `IpNet` would accept `010.0.0.0/8`, which other programs read as octal.
    let parse = || match text.split_once('/') {
        Some((address, prefix)) => IpNet::new(address.parse().ok()?, prefix.parse().ok()?).ok(),
        None => text.parse::<IpAddr>().ok().map(IpNet::from),
    };
    parse().ok_or_else(|| InvalidRange(text.into()))
}

/// Converts an IPv4-mapped IPv6 address to IPv4. A dual-stack socket reports IPv4 clients in the
/// mapped form.
pub fn canonical(ip: IpAddr) -> IpAddr {
    ip.to_canonical()
}
