//! Decides which servers bypass the proxy from the environment. The rules are those of Go's HTTP
//! client, which kubectl uses.

use std::net::IpAddr;

use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;

/// Returns true if `server` is a loopback address or matches an entry of `no_proxy`. Entries are
/// separated by commas. Invalid entries match nothing.
pub(super) fn applies(server: &Uri, no_proxy: &str) -> bool {
    let host = server.host().unwrap_or_default();
    let entries = no_proxy.split(',').map(str::trim);
    // hyper-util's `*` does not match IP addresses, and a pod reaches the API server by address.
    if is_loopback(host) || entries.clone().any(|entry| entry == "*") {
        return true;
    }
    let port = super::url::port(server);
    let entries: Vec<_> = entries
        .filter_map(|entry| translate(entry, host, port))
        .collect();
    let matcher = Matcher::builder().all("http://proxy").no(entries.join(","));
    matcher.build().intercept(server).is_none()
}

fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost")
        || address.is_ok_and(|address| address.to_canonical().is_loopback())
}

/// Converts an entry to curl's syntax, which hyper-util reads. That syntax has no ports and no `*.`
/// prefix, and `.example` also matches `example` itself. Returns `None` if the entry cannot match.
fn translate<'e>(entry: &'e str, host: &str, port: u16) -> Option<&'e str> {
    let is_bare_ipv6 = entry.matches(':').count() > 1 && !entry.contains("]:");
    let name = match entry.rsplit_once(':').filter(|_| !is_bare_ipv6) {
        Some((name, only)) => (only.parse() == Ok(port)).then_some(name)?,
        None => entry,
    };
    let name = name.trim_matches(['[', ']']);
    let name = name
        .strip_prefix('*')
        .filter(|rest| rest.starts_with('.'))
        .unwrap_or(name);
    let parent = name.strip_prefix('.');
    (!parent.is_some_and(|parent| parent.eq_ignore_ascii_case(host))).then_some(name)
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
        let server = format!("https://{host}:6443").parse().unwrap();
        assert_eq!(applies(&server, no_proxy), expected);
    }
}
