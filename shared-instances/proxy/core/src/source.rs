//! IP address ranges that restrict which clients may connect.

use std::{net::IpAddr, str::FromStr};

/// A CIDR range such as `10.244.0.0/16`, or a single IP address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IpRange {
    first: IpAddr,
    prefix: u8,
}

/// Error for a string that is neither an IP address nor a CIDR range.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("\"{0}\" is not an IP address or a CIDR range such as 10.244.0.0/16")]
pub struct InvalidIpRange(String);

// === impl Range ===

impl IpRange {
    /// Returns true if `ip` is in the range. `ip` must be in [`canonical`] form.
    pub fn contains(&self, ip: IpAddr) -> bool {
        let differing = match (self.first, ip) {
            (IpAddr::V4(first), IpAddr::V4(ip)) => (first.to_bits() ^ ip.to_bits()).leading_zeros(),
            (IpAddr::V6(first), IpAddr::V6(ip)) => (first.to_bits() ^ ip.to_bits()).leading_zeros(),
            _ => return false,
        };
        differing >= u32::from(self.prefix)
    }
}

impl FromStr for IpRange {
    type Err = InvalidIpRange;

    fn from_str(text: &str) -> Result<Self, InvalidIpRange> {
        let invalid = || InvalidIpRange(text.into());
        let (address, prefix) = text
            .split_once('/')
            .map_or((text, None), |(address, prefix)| (address, Some(prefix)));
        let first: IpAddr = address.parse().map_err(|_| invalid())?;
        let max_prefix = if first.is_ipv4() { 32 } else { 128 };
        let prefix = prefix
            .map_or(Ok(max_prefix), str::parse)
            .map_err(|_| invalid())?;
        let range = Self { first, prefix };
        (prefix <= max_prefix).then_some(range).ok_or_else(invalid)
    }
}

/// Converts an IPv4-mapped IPv6 address to IPv4. A dual-stack socket reports IPv4 clients in the
/// mapped form.
pub fn canonical(ip: IpAddr) -> IpAddr {
    ip.to_canonical()
}
