//! Connects to the API server through a proxy, by the same rules as kubectl.

mod bypass;
mod url;

use base64::{Engine, engine::general_purpose::STANDARD};
use http::{HeaderValue, Uri};
use hyper_rustls::{HttpsConnector, MaybeHttpsStream};
use hyper_util::{
    client::legacy::connect::{
        HttpConnector,
        proxy::{SocksV5, Tunnel},
    },
    rt::TokioIo,
};
use kube::{Config, client::ConfigExt};
use percent_encoding::percent_decode_str;
use tokio::net::TcpStream;
use tower::{ServiceExt, util::BoxCloneSyncService};
use trilby_runtime::BoxError;

use self::url::{is_plaintext, port, with_port};
use super::{ClientError, connection::tcp};

/// A connector that opens a byte stream to the API server, directly or through a proxy.
type Connector = BoxCloneSyncService<Uri, MaybeHttpsStream<TokioIo<TcpStream>>, BoxError>;

/// A proxy server. The type does not implement `Debug`, because it holds a password.
pub(super) struct Proxy {
    /// The kubeconfig field or environment variable that configures the proxy.
    setting: &'static str,
    /// Address of the proxy, without credentials. The scheme is `https` if the proxy uses TLS, and
    /// `http` otherwise.
    address: Uri,
    is_socks: bool,
    /// User name and password.
    credentials: Option<(String, String)>,
}

#[derive(Debug, thiserror::Error)]
#[error("failed to connect through the proxy {host}, which {setting} configures")]
struct ProxyError {
    host: String,
    setting: &'static str,
    source: BoxError,
}

/// Returns the connector for the API server of `config`. The connector uses `proxy` if there is one.
pub(super) fn connector(config: &Config, proxy: Option<Proxy>) -> Result<Connector, ClientError> {
    let Some(proxy) = proxy else {
        let direct = tcp().map_response(MaybeHttpsStream::Http);
        return Ok(Connector::new(direct.map_err(BoxError::from)));
    };
    // As in kubectl, the TLS settings of the cluster also apply to an HTTPS proxy.
    let mut tls = config.rustls_client_config().map_err(ClientError::Client)?;
    tls.alpn_protocols.clear();
    let host = proxy.host();
    let setting = proxy.setting;
    let tunnel = proxy.tunnel(HttpsConnector::from((tcp(), tls)))?;
    // hyper-util's tunnels assume port 443 for every scheme.
    let server = with_port(&config.cluster_url);
    let tunnel = tunnel.map_request(move |uri| server.clone().unwrap_or(uri));
    Ok(Connector::new(tunnel.map_err(move |source| {
        let host = host.clone();
        BoxError::from(ProxyError {
            host,
            setting,
            source,
        })
    })))
}

// === impl Proxy ===

impl Proxy {
    /// Returns the proxy for `server`, or `None` for a direct connection. `variable` reads the
    /// environment.
    ///
    /// The kubeconfig's `proxy_url` applies to every server. A proxy from the environment does not
    /// apply to loopback addresses or to the hosts in `NO_PROXY`.
    pub(super) fn select(
        server: &Uri,
        proxy_url: Option<&str>,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, ClientError> {
        let first_set = |names: [&'static str; 2]| {
            let read = |name| Some((name, variable(name).filter(|value| !value.is_empty())?));
            names.into_iter().find_map(read)
        };
        let from_environment = || {
            let (_, no_proxy) = first_set(["NO_PROXY", "no_proxy"]).unwrap_or_default();
            if bypass::applies(server.host()?, port(server), &no_proxy) {
                None
            } else if is_plaintext(server) {
                first_set(["HTTP_PROXY", "http_proxy"])
            } else {
                first_set(["HTTPS_PROXY", "https_proxy"])
            }
        };
        let configured = proxy_url.filter(|url| !url.is_empty());
        let configured = configured.map(|url| ("proxy-url", url.to_owned()));
        let selected = configured.or_else(from_environment);
        selected
            .map(|(setting, url)| Self::parse(setting, &url).ok_or(ClientError::Proxy(setting)))
            .transpose()
    }

    /// Parses `[SCHEME://][USER[:PASSWORD]@]HOST[:PORT]`. The default scheme is `http`.
    fn parse(setting: &'static str, url: &str) -> Option<Self> {
        let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
        let (scheme, default_port, is_socks) = match scheme.to_ascii_lowercase().as_str() {
            "http" => ("http", 80, false),
            "https" => ("https", 443, false),
            "socks5" | "socks5h" => ("http", 1080, true),
            _ => return None,
        };
        let (user_info, host) = rest.rsplit_once('@').unzip();
        let url: Uri = format!("{scheme}://{}", host.unwrap_or(rest))
            .parse()
            .ok()?;
        let host = url.host().filter(|host| !host.is_empty())?;
        let port = url.port_u16().unwrap_or(default_port);
        let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let credentials = user_info.map(|info| info.split_once(':').unwrap_or((info, "")));
        Some(Self {
            setting,
            address: format!("{scheme}://{host}:{port}").parse().ok()?,
            is_socks,
            credentials: credentials.map(|(user, password)| (decode(user), decode(password))),
        })
    }

    /// Returns the proxy's host and port.
    fn host(&self) -> String {
        let authority = self.address.authority();
        authority.map_or_default(ToString::to_string)
    }

    /// Returns a connector that opens tunnels. `transport` connects to the proxy itself.
    fn tunnel(self, transport: HttpsConnector<HttpConnector>) -> Result<Connector, ClientError> {
        if self.is_socks {
            let mut socks = SocksV5::new(self.address, transport);
            if let Some((user, password)) = self.credentials {
                socks = socks.with_auth(user, password);
            }
            return Ok(Connector::new(socks.map_err(BoxError::from)));
        }
        let mut tunnel = Tunnel::new(self.address, transport);
        if let Some((user, password)) = self.credentials {
            let token = STANDARD.encode(format!("{user}:{password}"));
            let header = HeaderValue::try_from(format!("Basic {token}"));
            tunnel = tunnel.with_auth(header.map_err(|_| ClientError::Proxy(self.setting))?);
        }
        Ok(Connector::new(tunnel.map_err(BoxError::from)))
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    /// Selects a proxy. `environment` holds `NAME=value` pairs, separated by spaces.
    fn select(
        server: &str,
        proxy_url: &str,
        environment: &str,
    ) -> Result<Option<Proxy>, ClientError> {
        let variable = |name: &str| {
            let mut pairs = environment
                .split(' ')
                .filter_map(|pair| pair.split_once('='));
            pairs
                .find(|pair| pair.0 == name)
                .map(|pair| pair.1.to_owned())
        };
        Proxy::select(&server.parse().unwrap(), Some(proxy_url), variable)
    }

    #[rstest]
    #[case("https://api", "", "", None)]
    #[case("https://api", "", "HTTPS_PROXY=a:1 https_proxy=b:1", Some("a:1"))]
    #[case("https://api", "", "HTTPS_PROXY= https_proxy=b:1", Some("b:1"))]
    #[case("https://api", "", "HTTP_PROXY=a:1", None)]
    #[case("http://api", "", "HTTPS_PROXY=a:1 http_proxy=b:1", Some("b:1"))]
    #[case("https://api", "", "HTTPS_PROXY=a:1 no_proxy=api:443", None)]
    #[case("https://127.0.0.1", "", "HTTPS_PROXY=ftp://a", None)]
    #[case(
        "https://127.0.0.1",
        "https://c",
        "HTTPS_PROXY=a:1 NO_PROXY=*",
        Some("c:443")
    )]
    #[case("https://api", "socks5://u:p@[::1]/", "", Some("[::1]:1080"))]
    fn selects_the_same_proxy_as_kubectl(
        #[case] server: &str,
        #[case] proxy_url: &str,
        #[case] environment: &str,
        #[case] expected: Option<&str>,
    ) {
        let proxy = select(server, proxy_url, environment).unwrap();
        assert_eq!(proxy.map(|proxy| proxy.host()).as_deref(), expected);
    }

    #[test]
    fn invalid_url_is_reported_without_its_password() {
        let selected = select("https://api", "", "https_proxy=ftp://me:hush@a");
        let text = selected.err().unwrap().to_string();
        assert!(
            text.contains("https_proxy") && !text.contains("hush"),
            "{text}"
        );
    }
}
