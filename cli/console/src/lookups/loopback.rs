//! Connects to ports that listen on the loopback interface of a pod or of this host.

use std::net::Ipv4Addr;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use trilby_console_core::LoopbackPort;
use trilby_model::shared::{PORT_FORWARD_PORT, preface};
use trilby_runtime::{BoxError, chain};

pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Opens connections with the credentials of the console's kubeconfig.
#[derive(Clone)]
pub(super) struct Loopback(Client);

impl Loopback {
    pub(super) fn new(client: Client) -> Self {
        Self(client)
    }

    pub(super) async fn open(&self, target: &LoopbackPort) -> Result<Box<dyn Stream>, BoxError> {
        let Some((namespace, pod)) = &target.pod else {
            let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, target.port)).await?;
            stream.set_nodelay(true)?;
            return Ok(Box::new(stream));
        };
        let pods = Api::<Pod>::namespaced(self.0.clone(), namespace);
        let mut forwarder = pods.portforward(pod, &[target.port]).await.map_err(|error| {
            format!(
                "failed to forward a port to pod {namespace}/{pod}, which requires the permissions \
                 to get and create pods/portforward: {}",
                chain(&error)
            )
        })?;
        let stream = forwarder.take_stream(target.port);
        let mut stream = stream.ok_or("the API server opened no stream")?;
        if target.port == PORT_FORWARD_PORT {
            // Only this process can use the connection, so its requests need no token.
            stream.write_all(preface::of("").as_bytes()).await?;
        }
        Ok(Box::new(stream))
    }
}
