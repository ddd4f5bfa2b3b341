//! The HTTP request and response that open a tunnel.

use std::collections::BTreeSet;

use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, Uri, header};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio_tungstenite::tungstenite::{
    Error as WebSocketError, client::IntoClientRequest, handshake::derive_accept_key,
};

use crate::link::{Link, Stream, config};

/// Path of the request that opens a tunnel.
pub const PATH: &str = "/trilby/connect";

/// The oldest and the newest protocol version of this release. Each release must support the newest
/// two versions, so that the CLI and the control plane can be upgraded separately.
const VERSIONS: (u32, u32) = (1, 1);
const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Request header that holds the client's protocol versions and release, such as `1 2 1.18.2`. Its
/// format must never change.
const VERSION_HEADER: &str = "trilby-version";
/// Request header that holds the [`Hello`] as JSON.
const HELLO_HEADER: &str = "trilby-hello";
/// Response header that holds the [`Welcome`] as JSON.
const WELCOME_HEADER: &str = "trilby-welcome";
/// Maximum length of a client's name and session ID, in bytes.
const MAX_NAME_LEN: usize = 63;

/// The client's description of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Hello {
    /// Name of the client: 1 to 63 ASCII letters, digits, dots, hyphens and underscores.
    pub name: String,
    /// Random ID of the client's process, in the same format as `name`. A new tunnel replaces an
    /// older tunnel with the same ID.
    pub session: String,
    /// True if the client receives calls instead of the app's pods.
    pub replace: bool,
    /// The instance's pods to which the client already has a tunnel. These pods respond with
    /// status 409.
    pub connected: BTreeSet<String>,
}

/// The proxy's response to a [`Hello`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Welcome {
    /// Name of the instance's pod at which the tunnel ends.
    pub pod: String,
    /// The client's name, with a number appended if another client has the same name.
    pub name: String,
    /// The app's protocol: `http`, `h2c` or `grpc`.
    pub protocol: String,
    /// True if the app has pods in the cluster, even if it is scaled to zero.
    pub app_has_pods: bool,
}

/// The reason why a request for a tunnel is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HelloError {
    /// The request does not come from a tunnel client, or a proxy removed its headers.
    #[error("this path is for `trilby connect`, and needs a WebSocket upgrade over HTTP/1.1")]
    NotATunnel,
    /// The client and the proxy have no protocol version in common.
    #[error(
        "the trilby CLI {0} cannot connect to a shared instance of Trilby {RELEASE}; install the \
         CLI of that release"
    )]
    Version(String),
    /// The client's name or session ID is invalid.
    #[error("a client's name must have 1 to 63 letters, digits, dots, hyphens and underscores")]
    Name,
}

/// The reason why a client could not open a tunnel.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// The proxy or a Gateway responded with an error.
    #[error("{message} (HTTP status {})", status.as_u16())]
    Response {
        /// Status of the response.
        status: StatusCode,
        /// The explanation in the response.
        message: String,
    },
    /// The connection failed, or the response was not a valid upgrade.
    #[error("the WebSocket handshake failed")]
    Handshake(#[source] Box<dyn std::error::Error + Send + Sync>),
}

// === impl Hello ===

impl Hello {
    /// Reads the client's description from the headers of a request for [`PATH`].
    ///
    /// # Errors
    /// Fails if a header is missing or invalid, or if the client's protocol is incompatible.
    pub fn read(headers: &HeaderMap) -> Result<Self, HelloError> {
        let (oldest, newest, release) = versions(headers).ok_or(HelloError::NotATunnel)?;
        if newest < VERSIONS.0 || oldest > VERSIONS.1 {
            return Err(HelloError::Version(release.to_owned()));
        }
        let hello: Self = json_header(headers, HELLO_HEADER).ok_or(HelloError::NotATunnel)?;
        hello.validate().map(|()| hello)
    }

    /// Checks the client's name and session ID.
    ///
    /// # Errors
    /// Fails if one of them is empty, is too long, or contains an invalid character.
    pub fn validate(&self) -> Result<(), HelloError> {
        let is_valid = is_name(&self.name) && is_name(&self.session);
        is_valid.then_some(()).ok_or(HelloError::Name)
    }
}

// === impl Refusal ===

impl Refusal {
    /// Response header that repeats the explanation of an error. A WebSocket client does not read
    /// the body of a response.
    pub const HEADER: &str = "trilby-error";

    fn of(error: WebSocketError) -> Self {
        let WebSocketError::Http(response) = error else {
            return Self::Handshake(error.into());
        };
        let message = response.headers().get(Self::HEADER);
        let message = message.and_then(|message| message.to_str().ok());
        Self::Response {
            status: response.status(),
            message: message
                .unwrap_or("the Gateway cannot reach the app's shared instance")
                .to_owned(),
        }
    }

    /// Returns the status of the response, if there was one.
    pub fn status(&self) -> Option<StatusCode> {
        match self {
            Self::Response { status, .. } => Some(*status),
            Self::Handshake(_) => None,
        }
    }
}

/// Builds the proxy's response to a request whose [`Hello`] is valid.
///
/// # Errors
/// Fails if the request does not ask for a WebSocket.
pub fn accept(request: &HeaderMap, welcome: &Welcome) -> Result<Response<()>, HelloError> {
    let key = request.get(header::SEC_WEBSOCKET_KEY);
    let key = key.ok_or(HelloError::NotATunnel)?;
    let response = Response::builder()
        .status(StatusCode::SWITCHING_PROTOCOLS)
        .header(header::CONNECTION, "upgrade")
        .header(header::UPGRADE, "websocket")
        .header(
            header::SEC_WEBSOCKET_ACCEPT,
            derive_accept_key(key.as_bytes()),
        )
        .header(
            WELCOME_HEADER,
            serde_json::to_string(welcome).unwrap_or_default(),
        );
    response.body(()).map_err(|_| HelloError::Name)
}

/// Opens a tunnel over a connection to `server`. `headers` are added to the request. Callers must
/// set their own timeout.
///
/// # Errors
/// Fails if the server refuses the tunnel, or if the connection fails.
pub async fn open(
    connection: Box<dyn Stream>,
    server: &Uri,
    headers: HeaderMap,
    hello: &Hello,
) -> Result<(Link, Welcome), Refusal> {
    let mut request = request(server, hello).map_err(Refusal::Handshake)?;
    request.headers_mut().extend(headers);
    let opened = tokio_tungstenite::client_async_with_config(request, connection, Some(config()));
    let (socket, response) = opened.await.map_err(Refusal::of)?;
    let welcome = json_header(response.headers(), WELCOME_HEADER);
    let missing = || Refusal::Handshake("the server is not a shared instance".into());
    Ok((Link(socket), welcome.ok_or_else(missing)?))
}

fn request(
    server: &Uri,
    hello: &Hello,
) -> Result<Request<()>, Box<dyn std::error::Error + Send + Sync>> {
    let authority = server.authority().ok_or("the URL has no host")?;
    let mut request = format!("ws://{authority}{PATH}").into_client_request()?;
    let versions = format!("{} {} {RELEASE}", VERSIONS.0, VERSIONS.1);
    let headers = request.headers_mut();
    headers.insert(VERSION_HEADER, HeaderValue::try_from(versions)?);
    headers.insert(HELLO_HEADER, serde_json::to_string(hello)?.try_into()?);
    Ok(request)
}

fn versions(headers: &HeaderMap) -> Option<(u32, u32, &str)> {
    let mut words = headers.get(VERSION_HEADER)?.to_str().ok()?.split(' ');
    let oldest = words.next()?.parse().ok()?;
    let newest = words.next()?.parse().ok()?;
    Some((
        oldest,
        newest,
        words.next().filter(|word| word.len() <= MAX_NAME_LEN)?,
    ))
}

fn json_header<T: DeserializeOwned>(headers: &HeaderMap, name: &str) -> Option<T> {
    serde_json::from_slice(headers.get(name)?.as_bytes()).ok()
}

fn is_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    (1..=MAX_NAME_LEN).contains(&name.len()) && name.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(name: &str) -> HeaderMap {
        let hello = Hello {
            name: name.to_owned(),
            session: "1".to_owned(),
            ..Hello::default()
        };
        let request = request(&Uri::from_static("https://host"), &hello).unwrap();
        request.into_parts().0.headers
    }

    #[test]
    fn accepts_a_newer_client_only_if_it_has_a_common_version() {
        let mut headers = headers("laptop");
        headers.insert(VERSION_HEADER, HeaderValue::from_static("1 2 2.0.0"));
        assert_eq!(Hello::read(&headers).unwrap().name, "laptop");
        headers.insert(VERSION_HEADER, HeaderValue::from_static("2 3 3.0.0"));
        let error = Hello::read(&headers).unwrap_err().to_string();
        assert!(
            error.contains("3.0.0") && error.contains(RELEASE),
            "{error}"
        );
    }

    #[test]
    fn rejects_names_that_are_unsafe_to_print() {
        for name in ["", "a b", "a\nb", &"a".repeat(64)] {
            assert_eq!(Hello::read(&headers(name)), Err(HelloError::Name));
        }
    }
}
