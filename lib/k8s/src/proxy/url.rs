//! The port and scheme of a URL.

use http::Uri;

/// Returns the port of an `http` or `https` URL.
pub(super) fn port(url: &Uri) -> u16 {
    url.port_u16()
        .unwrap_or(if is_plaintext(url) { 80 } else { 443 })
}

pub(super) fn with_port(url: &Uri) -> Option<Uri> {
    format!("{}:{}", url.host()?, port(url)).parse().ok()
}

pub(super) fn is_plaintext(url: &Uri) -> bool {
    url.scheme_str() == Some("http")
}
