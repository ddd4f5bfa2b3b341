//! Headers that belong to one connection and not to the call.

use http::{
    HeaderMap, HeaderName, HeaderValue,
    header::{CONNECTION, CONTENT_TYPE, TE, TRANSFER_ENCODING, UPGRADE},
};
use trilby_proxy_core::route::TOKEN;

const KEEP_ALIVE: HeaderName = HeaderName::from_static("keep-alive");
const PROXY_CONNECTION: HeaderName = HeaderName::from_static("proxy-connection");

/// Removes what RFC 9110, 7.6.1, says is for the next hop only. `te: trailers` stays: gRPC
/// servers insist on it, and we do pass trailers on. So does the API token, whatever `connection`
/// says: to clients this process and daprd are one hop. And so do codings of the body that nobody
/// undoes here.
pub(crate) fn strip(headers: &mut HeaderMap) {
    let codings = codings(headers);
    for name in named_by_connection(headers) {
        headers.remove(name);
    }
    for name in [
        CONNECTION,
        KEEP_ALIVE,
        PROXY_CONNECTION,
        TRANSFER_ENCODING,
        UPGRADE,
    ] {
        headers.remove(name);
    }
    if let Some(codings) = codings {
        headers.insert(TRANSFER_ENCODING, codings);
    }
    if headers.get(TE).is_some_and(|te| te != "trailers") {
        headers.remove(TE);
    }
}

/// How the body is coded beside `chunked`, which hyper undoes and does again.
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

/// The elements of a header that is a list.
fn listed<'h>(headers: &'h HeaderMap, name: &HeaderName) -> impl Iterator<Item = &'h str> {
    let values = headers.get_all(name).iter();
    let texts = values.filter_map(|value| value.to_str().ok());
    texts.flat_map(|text| text.split(',')).map(str::trim)
}

/// Whether a request with these headers is gRPC, whose errors are trailers and not statuses.
pub(crate) fn is_grpc(headers: &HeaderMap) -> bool {
    let kind = headers.get(CONTENT_TYPE);
    kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}
