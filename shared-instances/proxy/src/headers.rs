//! Handling of hop-by-hop headers, which apply to one connection and are not forwarded.

use http::{
    HeaderMap, HeaderName, HeaderValue,
    header::{CONNECTION, CONTENT_TYPE, TE, TRANSFER_ENCODING, UPGRADE},
};
use trilby_proxy_core::route::TOKEN;

/// The headers that are hop-by-hop whatever their value.
static HOP_BY_HOP: [HeaderName; 5] = [
    CONNECTION,
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
    TRANSFER_ENCODING,
    UPGRADE,
];

/// Removes hop-by-hop headers (RFC 9110, section 7.6.1), with these exceptions:
///
/// - `te: trailers`, because gRPC servers require it and the proxy does forward trailers.
/// - The API token, even if `connection` lists it, because clients see the proxy and daprd as one
///   hop.
/// - Transfer codings other than `chunked`, because the proxy does not decode them.
pub(crate) fn strip(headers: &mut HeaderMap) {
    if headers.get(TE).is_some_and(|te| te != "trailers") {
        headers.remove(TE);
    }
    // Most messages have none, and one pass over their names costs less than the lookups.
    if !headers.keys().any(|name| HOP_BY_HOP.contains(name)) {
        return;
    }
    let codings = codings(headers);
    for name in named_by_connection(headers).iter().chain(&HOP_BY_HOP) {
        headers.remove(name);
    }
    if let Some(codings) = codings {
        headers.insert(TRANSFER_ENCODING, codings);
    }
}

/// Returns the body's transfer codings, without `chunked`. hyper handles the `chunked` coding
/// itself.
fn codings(headers: &HeaderMap) -> Option<HeaderValue> {
    let codings: Vec<&str> = listed(headers, &TRANSFER_ENCODING)
        .filter(|coding| !coding.is_empty() && !coding.eq_ignore_ascii_case("chunked"))
        .collect();
    HeaderValue::try_from(codings.join(", "))
        .ok()
        .filter(|codings| !codings.is_empty())
}

fn named_by_connection(headers: &HeaderMap) -> Vec<HeaderName> {
    listed(headers, &CONNECTION)
        .filter_map(|name| name.parse().ok())
        .filter(|name| name != TE && name != TOKEN)
        .collect()
}

/// Returns the elements of a comma-separated header.
fn listed<'h>(headers: &'h HeaderMap, name: &HeaderName) -> impl Iterator<Item = &'h str> {
    let values = headers.get_all(name).iter();
    let texts = values.filter_map(|value| value.to_str().ok());
    texts.flat_map(|text| text.split(',')).map(str::trim)
}

/// Returns true if the headers belong to a gRPC call. A gRPC call reports errors in `grpc-status`,
/// not in the HTTP status.
pub(crate) fn is_grpc(headers: &HeaderMap) -> bool {
    let kind = headers.get(CONTENT_TYPE);
    kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

/// Returns the header value for a token, or `None` if the token is empty or invalid.
pub(crate) fn token(token: &str) -> Option<HeaderValue> {
    let mut header = HeaderValue::from_str(token.trim()).ok()?;
    header.set_sensitive(true);
    (!header.is_empty()).then_some(header)
}

/// Returns the name of the method if `request` is a gRPC call.
pub(crate) fn grpc_method<B>(request: &http::Request<B>) -> Option<&str> {
    let (_service, method) = request.uri().path().strip_prefix('/')?.split_once('/')?;
    (is_grpc(request.headers()) && !method.contains('/')).then_some(method)
}
