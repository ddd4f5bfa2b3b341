//! Starts the listeners for clients that use API keys or port forwarding.

use std::sync::Arc;

use kube::Api;
use tokio_rustls::TlsAcceptor;
use trilby_runtime::Process;

use super::{Instance, Proxy, StartError};
use crate::{
    hosted::{Authorization, Hosted, Peers},
    replicas::Replicas,
    tasks::{listen, spawn},
};

impl Proxy {
    /// Starts the listeners, and the watch of the API keys. Returns the list of replicas that
    /// connected clients receive, which the caller must keep up to date.
    pub(super) fn start_hosted(
        &self,
        instance: Instance<'_>,
        replicas: Arc<Replicas>,
        tls: Option<TlsAcceptor>,
        process: &Process,
    ) -> Result<Arc<Peers>, StartError> {
        let listeners = &self.config.listeners;
        let hosted = Hosted::new(
            self.config.hosted(instance.names),
            replicas,
            self.metrics.clone(),
        );
        let serve = |name, address, port, authorization, tls| {
            let listener = listen(name, address, port)?;
            let serving =
                hosted
                    .clone()
                    .serve(listener, authorization, tls, self.lifetime(process));
            spawn(process, name, serving);
            Ok::<(), StartError>(())
        };
        if let Some(port) = listeners.key_port {
            serve(
                "keys",
                listeners.address.as_str(),
                port,
                Authorization::Key,
                tls,
            )?;
            let api = Api::namespaced(instance.client.clone(), &self.config.namespace);
            let following = hosted
                .keys()
                .clone()
                .follow(api, instance.names.app_id().to_owned());
            process.spawn_until_stopping("api-keys", following);
        }
        let port = listeners.port_forward_port;
        serve(
            "port-forward",
            "127.0.0.1",
            port,
            Authorization::PortForward,
            None,
        )?;
        Ok(hosted.peers().clone())
    }
}
