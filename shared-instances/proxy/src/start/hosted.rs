//! Starts the listeners for clients that use API keys or port forwarding.

use std::sync::Arc;

use kube::{Api, Client};
use tokio_rustls::TlsAcceptor;
use trilby_model::shared::Names;
use trilby_runtime::Process;

use super::{Proxy, StartError, listen, spawn};
use crate::hosted::{Authorization, Hosted, report_usage};

impl Proxy {
    /// Starts the listeners, and the watches that they need. Does nothing without `--instance`.
    pub(super) fn start_hosted(
        &self,
        client: Option<Client>,
        tls: Option<TlsAcceptor>,
        process: &Process,
    ) -> Result<(), StartError> {
        let flags = &self.flags.hosted;
        let (Some(client), Some(names)) = (client, &flags.instance) else {
            return Ok(());
        };
        let settings = self.flags.hosted_settings(names.app_id());
        let hosted = Hosted::new(settings, self.forwarder.clone(), self.metrics.clone());
        let pod_ip = self.flags.guard.guard_listen_address.as_str();
        let ports = [
            ("keys", pod_ip, flags.key_port, Authorization::Key, tls),
            (
                "port-forward",
                "127.0.0.1",
                flags.port_forward_port,
                Authorization::PortForward,
                None,
            ),
        ];
        for (name, address, port, authorization, tls) in ports {
            let listener = listen(name, address, port)?;
            let lifetime = self.lifetime(process);
            spawn(
                process,
                name,
                hosted.clone().serve(listener, authorization, tls, lifetime),
            );
        }
        self.follow_cluster(hosted, client, names, process);
        Ok(())
    }

    fn follow_cluster(
        &self,
        hosted: Arc<Hosted>,
        client: Client,
        names: &Names,
        process: &Process,
    ) {
        let namespace = self.flags.app.namespace.clone();
        let keys = hosted.keys().clone();
        let peers = hosted.peers().clone();
        let api = Api::namespaced(client.clone(), &namespace);
        process.spawn_until_stopping("api-keys", keys.follow(api, names.app_id().to_owned()));
        let api = Api::namespaced(client.clone(), &namespace);
        process.spawn_until_stopping("usage", report_usage(hosted, api, names.usage()));
        let service = names.instance();
        process.spawn_until_stopping("peers", async move {
            peers.follow(client, &namespace, &service).await;
        });
    }
}
