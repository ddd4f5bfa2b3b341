//! Request handling of the OIDC server.
//!
//! The server implements only the parts of `OpenID` Connect that are needed to verify JWT SVIDs:
//! the discovery document and the JWKS.

use serde::Serialize;

use crate::{Error, Result, jwt::Algorithm};

const KEY_SET: &str = "/jwks.json";
const DISCOVERY: &str = "/.well-known/openid-configuration";

/// Configuration of the OIDC server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Oidc {
    /// The `iss` claim of issued tokens. If it is `None` or empty, the discovery document derives
    /// the issuer from the request's host.
    pub issuer: Option<String>,
    /// URL of the JWKS, if it is published somewhere other than this server.
    pub key_set_uri: Option<String>,
    /// Path prefix of both endpoints. It is either empty, or starts with a slash and has no
    /// trailing slash.
    pub prefix: String,
    /// Hosts for which requests are accepted. An empty list accepts all hosts.
    pub allowed_hosts: Vec<String>,
    /// Signature algorithm of issued tokens.
    pub algorithm: Algorithm,
    /// True if the OIDC server uses TLS.
    pub tls: bool,
}

/// The parts of an HTTP request that determine the OIDC server's response.
#[derive(Debug, Clone, Copy, Default)]
pub struct Request<'a> {
    /// Value of the `Host` header, including any port.
    pub host: &'a str,
    /// Value of the `X-Forwarded-Host` header. An empty value is treated as absent.
    pub forwarded: Option<&'a str>,
    /// Path of the request URL.
    pub path: &'a str,
    /// True if the request method is GET.
    pub is_get: bool,
}

// === impl Request ===

impl Request<'_> {
    fn forwarded(&self) -> Option<&str> {
        self.forwarded.filter(|host| !host.is_empty())
    }
}

/// The response that the OIDC server should send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// The path is not an OIDC endpoint.
    NotFound,
    /// The requested host is not allowed.
    Forbidden,
    /// The request method is not GET.
    MethodNotAllowed,
    /// Serve the JWKS.
    KeySet,
    /// Serve this discovery document, encoded as JSON.
    Discovery(String),
}

/// The discovery document (`OpenID` Connect Discovery 1.0, section 3). The fields have the same
/// order as in Dapr.
#[derive(Serialize)]
struct Document<'a> {
    issuer: &'a str,
    jwks_uri: &'a str,
    response_types_supported: [&'static str; 1],
    subject_types_supported: [&'static str; 1],
    id_token_signing_alg_values_supported: [String; 1],
    scopes_supported: [&'static str; 1],
    claims_supported: [&'static str; 7],
}

/// Parses a path prefix and removes one trailing slash, so `/` becomes the empty prefix.
///
/// # Errors
/// Fails if a non-empty prefix does not start with a slash. Also fails if the prefix contains `?`
/// or `#`.
pub fn prefix(text: &str) -> Result<String> {
    let prefix = text.strip_suffix('/').unwrap_or(text);
    let is_absolute = prefix.is_empty() || prefix.starts_with('/');
    if !is_absolute || prefix.contains(['?', '#']) {
        return Err(Error::PathPrefix(text.to_owned()));
    }
    Ok(prefix.to_owned())
}

// === impl Oidc ===

impl Oidc {
    /// Returns the response for `request`.
    pub fn respond(&self, request: &Request<'_>) -> Response {
        let endpoint = request.path.strip_prefix(&*self.prefix);
        let (Some(KEY_SET | DISCOVERY), allowed) = (endpoint, self.allows(request)) else {
            return Response::NotFound;
        };
        match endpoint {
            _ if !allowed => Response::Forbidden,
            _ if !request.is_get => Response::MethodNotAllowed,
            Some(KEY_SET) => Response::KeySet,
            _ => Response::Discovery(self.document(request)),
        }
    }

    /// Returns true if caches may store the discovery document. Unless both of its URLs are
    /// configured, the document can contain a host or port that a client chose.
    pub fn is_discovery_cacheable(&self) -> bool {
        let has_issuer = self
            .issuer
            .as_ref()
            .is_some_and(|issuer| !issuer.is_empty());
        has_issuer && self.key_set_uri.is_some()
    }

    /// Returns true if the request's host is allowed. `X-Forwarded-Host`, which a reverse proxy
    /// sets, takes precedence over `Host`.
    fn allows(&self, request: &Request<'_>) -> bool {
        let host = request.forwarded().unwrap_or(request.host);
        let mut allowed = self.allowed_hosts.iter();
        self.allowed_hosts.is_empty()
            || self.allows_all()
            || allowed.any(|allowed| allowed == host || allowed == without_port(host))
    }

    fn allows_all(&self) -> bool {
        self.allowed_hosts.iter().any(|allowed| allowed == "*")
    }

    fn document(&self, request: &Request<'_>) -> String {
        let issuer = self.issuer.clone().filter(|issuer| !issuer.is_empty());
        let issuer = issuer.unwrap_or_else(|| self.origin(request));
        let default_jwks_uri = || format!("{}{}{KEY_SET}", origin_of(&issuer), self.prefix);
        let document = Document {
            issuer: &issuer,
            jwks_uri: &self.key_set_uri.clone().unwrap_or_else(default_jwks_uri),
            response_types_supported: ["id_token"],
            subject_types_supported: ["public"],
            id_token_signing_alg_values_supported: [self.algorithm.to_string()],
            scopes_supported: ["openid"],
            claims_supported: ["sub", "iss", "aud", "exp", "iat", "nbf", "use"],
        };
        // Serializing a struct of strings cannot fail.
        serde_json::to_string(&document).unwrap_or_default() + "\n"
    }

    /// Returns the URL origin (scheme, host and port) that the client uses to reach this server.
    ///
    /// `X-Forwarded-Host` is only trusted if an explicit list of allowed hosts is configured.
    /// Otherwise any client could inject its own address into the discovery document. Caches would
    /// then serve that document to other clients (CWE-346).
    fn origin(&self, request: &Request<'_>) -> String {
        let scheme = if self.tls { "https" } else { "http" };
        let listed = !self.allowed_hosts.is_empty() && !self.allows_all();
        let host = match request.forwarded() {
            Some(forwarded) if listed => forwarded,
            _ => request.host,
        };
        format!("{scheme}://{host}")
    }
}

/// Returns the scheme, host and port of `url`.
fn origin_of(url: &str) -> &str {
    let begin = url.find("://").map_or(0, |at| at + 3);
    let rest = url.get(begin..).unwrap_or_default();
    let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
    url.get(..begin + end).unwrap_or(url)
}

/// Strips the port from `host`. Stripping the port also removes the brackets around an IPv6
/// address.
fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => {
            let bare = name
                .strip_prefix('[')
                .and_then(|name| name.strip_suffix(']'));
            bare.unwrap_or(name)
        }
        _ => host,
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::Value;

    use super::*;

    fn oidc(prefix: &str, allowed: &[&str]) -> Oidc {
        Oidc {
            issuer: None,
            key_set_uri: None,
            prefix: super::prefix(prefix).unwrap(),
            allowed_hosts: allowed.iter().map(|host| (*host).to_owned()).collect(),
            algorithm: "RS256".parse().unwrap(),
            tls: true,
        }
    }

    fn get<'a>(path: &'a str, host: &'a str, forwarded: Option<&'a str>) -> Request<'a> {
        let is_get = true;
        Request {
            host,
            forwarded,
            path,
            is_get,
        }
    }

    fn discovery_document(oidc: &Oidc, request: &Request<'_>) -> Value {
        match oidc.respond(request) {
            Response::Discovery(text) => serde_json::from_str(&text).unwrap(),
            other => unreachable!("{other:?}"),
        }
    }

    #[test]
    fn serves_discovery_document() {
        let response = oidc("", &[]).respond(&get(DISCOVERY, "a:1", None));
        let expected = concat!(
            r#"{"issuer":"https://a:1","jwks_uri":"https://a:1/jwks.json","#,
            r#""response_types_supported":["id_token"],"subject_types_supported":["public"],"#,
            r#""id_token_signing_alg_values_supported":["RS256"],"scopes_supported":["openid"],"#,
            r#""claims_supported":["sub","iss","aud","exp","iat","nbf","use"]}"#,
            "\n"
        );
        assert_eq!(response, Response::Discovery(expected.to_owned()));
    }

    #[rstest]
    #[case::defaults("", "", "", "https://a https://a/jwks.json")]
    #[case::prefix("", "", "/auth/", "https://a https://a/auth/jwks.json")]
    #[case::configured_issuer("https://i:9/x", "", "/x", "https://i:9/x https://i:9/x/jwks.json")]
    #[case::path("https://i/x/y", "", "", "https://i/x/y https://i/jwks.json")]
    #[case::external_jwks("https://i", "https://k/keys", "", "https://i https://k/keys")]
    fn advertises_issuer_and_jwks_uri(
        #[case] issuer: &str,
        #[case] key_set_uri: &str,
        #[case] prefix: &str,
        #[case] expected: &str,
    ) {
        let mut oidc = oidc(prefix, &[]);
        oidc.issuer = Some(issuer.to_owned());
        oidc.key_set_uri = (!key_set_uri.is_empty()).then(|| key_set_uri.to_owned());
        let path = format!("{}{DISCOVERY}", prefix.trim_end_matches('/'));
        let found = discovery_document(&oidc, &get(&path, "a", None));
        let found = ["issuer", "jwks_uri"].map(|name| found[name].as_str().unwrap());
        assert_eq!(found.join(" "), expected);
    }

    #[rstest]
    #[case::not_forwarded(&[], None, "a")]
    #[case::no_allowed_hosts(&[], Some("evil"), "a")]
    #[case::wildcard(&["*"], Some("evil"), "a")]
    #[case::wildcard_and_name(&["b", "*"], Some("b"), "a")]
    #[case::listed(&["b"], Some("b:8"), "b:8")]
    fn trusts_forwarded_host_only_if_listed(
        #[case] allowed: &[&str],
        #[case] forwarded: Option<&str>,
        #[case] expected: &str,
    ) {
        for (tls, scheme) in [(true, "https"), (false, "http")] {
            let mut oidc = oidc("", allowed);
            oidc.tls = tls;
            let found = discovery_document(&oidc, &get(DISCOVERY, "a", forwarded));
            assert_eq!(found["issuer"], format!("{scheme}://{expected}"));
        }
    }

    #[rstest]
    #[case::exact("a", None, true)]
    #[case::port("a:9080", None, true)]
    #[case::listed_port("b:1", None, true)]
    #[case::other_port("b:2", None, false)]
    #[case::other("c", None, false)]
    #[case::capital("A", None, false)]
    #[case::suffix("x.a", None, false)]
    #[case::ipv6("[::1]:9080", None, true)]
    #[case::good_header("c", Some("a"), true)]
    #[case::bad_header("a", Some("c"), false)]
    #[case::empty_header("a", Some(""), true)]
    fn serves_only_allowed_hosts(
        #[case] host: &str,
        #[case] forwarded: Option<&str>,
        #[case] allowed: bool,
    ) {
        let oidc = oidc("", &["a", "b:1", "::1"]);
        let mut request = get(KEY_SET, host, forwarded);
        let forbidden = Response::Forbidden;
        let expected = |response| if allowed { response } else { forbidden.clone() };
        assert_eq!(oidc.respond(&request), expected(Response::KeySet));
        request.is_get = false;
        assert_eq!(oidc.respond(&request), expected(Response::MethodNotAllowed));
    }

    #[test]
    fn other_paths_are_not_found() {
        for path in [
            "/",
            "",
            "/jwks.json",
            "/auth/jwks.json/",
            "/auth/.well-known/oauth-authorization-server",
            "/authjwks.json",
        ] {
            let response = oidc("/auth", &[]).respond(&get(path, "a", None));
            assert_eq!(response, Response::NotFound, "{path}");
        }
    }

    #[test]
    fn parses_path_prefixes() {
        let read = |text| prefix(text).unwrap_or("rejected".to_owned());
        let read = ["", "/", "/a/", "auth", "/a?b", "/a#b"].map(read);
        assert_eq!(read, ["", "", "/a", "rejected", "rejected", "rejected"]);
    }
}
