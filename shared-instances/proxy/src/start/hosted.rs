//! Starts the listeners for the other replicas, and for clients that use API keys or port forwarding.

use std::{pin::pin, sync::Arc};

use futures::StreamExt;
use kube::{Api, Client};
use tokio_rustls::TlsAcceptor;
use trilby_model::shared::Names;
use trilby_runtime::Process;

use super::{Proxy, StartError, listen, spawn};
use crate::{
    endpoints::service_endpoints,
    hosted::{Authorization, Hosted, report_usage},
    replicas::Replicas,
};

impl Proxy {
    /// Starts the listeners, and the watches that they need. Starts nothing without `--instance`.
    pub(super) fn start_hosted(
        &self,
        client: Option<Client>,
        replicas: &Arc<Replicas>,
        tls: Option<TlsAcceptor>,
        process: &Process,
    ) -> Result<(), StartError> {
        let flags = &self.flags.hosted;
        let (Some(client), Some(names)) = (client, &flags.instance) else {
            self.listed.cancel();
            return Ok(());
        };
        let settings = self.flags.hosted_settings(names.app_id());
        let hosted = Hosted::new(settings, replicas.clone(), self.metrics.clone());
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
            if matches!(authorization, Authorization::Key) && !flags.api_keys {
                continue;
            }
            let listener = listen(name, address, port)?;
            let lifetime = self.lifetime(process);
            spawn(
                process,
                name,
                hosted.clone().serve(listener, authorization, tls, lifetime),
            );
        }
        self.follow_cluster(hosted, replicas.clone(), client, names, process);
        self.serve_replicas(replicas.clone(), process)
    }

    fn serve_replicas(&self, replicas: Arc<Replicas>, process: &Process) -> Result<(), StartError> {
        // Without a token, every client could derive the key of the replicas.
        if replicas.settings().daprd_token.as_bytes().is_empty() {
            return Ok(());
        }
        let address = &self.flags.guard.guard_listen_address;
        let listener = listen("replicas", address, self.flags.hosted.replica_port)?;
        let serving = replicas
            .clone()
            .serve(listener, self.until_stopped(process));
        spawn(process, "replicas", serving);
        let draining = self.draining.clone();
        process.spawn_until_stopping("subscriptions", async move {
            replicas.maintain_subscriptions(draining).await;
        });
        Ok(())
    }

    fn follow_cluster(
        &self,
        hosted: Arc<Hosted>,
        replicas: Arc<Replicas>,
        client: Client,
        names: &Names,
        process: &Process,
    ) {
        let namespace = self.flags.app.namespace.clone();
        let peers = hosted.peers().clone();
        if self.flags.hosted.api_keys {
            let keys = hosted.keys().clone();
            let api = Api::namespaced(client.clone(), &namespace);
            process.spawn_until_stopping("api-keys", keys.follow(api, names.app_id().to_owned()));
        }
        let api = Api::namespaced(client.clone(), &namespace);
        process.spawn_until_stopping("usage", report_usage(hosted, api, names.usage()));
        let port = Some(self.flags.hosted.replica_port);
        let updates = service_endpoints(client, &namespace, &names.instance(), port);
        let own_name = self.flags.hosted.pod_name.clone();
        let listed = self.listed.clone();
        process.spawn_until_stopping("peers", async move {
            let mut updates = pin!(updates);
            while let Some(pods) = updates.next().await {
                peers.set(&pods);
                let is_listed = pods.iter().any(|pod| *pod.name == own_name);
                replicas.set_pods(pods);
                if is_listed {
                    listed.cancel();
                }
            }
        });
    }
}
