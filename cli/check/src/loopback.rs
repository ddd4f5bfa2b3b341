//! Connects to ports that listen on the loopback interface of a pod or of this host.

use std::net::Ipv4Addr;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use trilby_check_core::LoopbackPort;
use trilby_cli_support::forward_port;
use trilby_model::shared::{PORT_FORWARD_PORT, preface};
use trilby_runtime::BoxError;

/// A connection to a loopback port.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Opens connections with the credentials of the user's kubeconfig.
#[derive(Clone)]
pub struct Loopback(Client);

impl Loopback {
    /// Creates a connector that reaches pods through `client`.
    pub fn new(client: Client) -> Self {
        Self(client)
    }

    /// Connects to a port.
    ///
    /// # Errors
    /// Fails if the port is closed, or the user may not forward ports of the pod.
    pub async fn open(&self, target: &LoopbackPort) -> Result<Box<dyn Stream>, BoxError> {
        let Some((namespace, pod)) = &target.pod else {
            let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, target.port)).await?;
            stream.set_nodelay(true)?;
            return Ok(Box::new(stream));
        };
        let pods = Api::<Pod>::namespaced(self.0.clone(), namespace);
        let mut stream = forward_port(&pods, pod, target.port).await?;
        if target.port == PORT_FORWARD_PORT {
            // Only this process can use the connection, so its requests need no token.
            stream.write_all(preface::of("").as_bytes()).await?;
        }
        Ok(Box::new(stream))
    }
}
