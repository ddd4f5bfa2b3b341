//! Starts the tasks that connect daprd to its app.

use futures::{
    FutureExt, Stream, StreamExt,
    stream::{self, BoxStream},
};
use kube::{Api, Client};
use trilby_proxy_core::lifecycle::Input;
use trilby_proxy_core::slices::Slices;
use trilby_runtime::Process;

use super::Proxy;
use crate::{
    daprd::Daprd,
    endpoints::{host_endpoints, service_endpoints},
    lease,
    lifecycle::Supervisor,
    location::AppLocation,
    random,
    tasks::spawn,
};

impl Proxy {
    /// Starts daprd's life cycle, and the tasks that follow the app. daprd takes no work before
    /// `introduction` has completed.
    pub(super) fn start_app(
        &self,
        client: Option<&Client>,
        introduction: impl Future<Output = ()> + Send + 'static,
        process: &Process,
    ) {
        let config = &self.config;
        let daprd = Daprd {
            http: config.replicas.daprd_http,
            token: config.replicas.daprd_token.clone(),
        };
        let forwarder = &self.forwarder;
        let lifetime = self.until_stopped(process);
        let supervisor =
            Supervisor::new(config.lifecycle.clone(), forwarder.clone(), daprd, lifetime);
        let introduced = introduction.map(|()| Input::Introduced).into_stream();
        let discovery = stream::select(introduced, self.discover(client));
        process.spawn("forwarder", supervisor.run(discovery));
        spawn(
            process,
            "app-health",
            forwarder.clone().check(process.stopping()),
        );
        spawn(
            process,
            "app-config",
            forwarder.clone().watch_config(process.stopping()),
        );
    }

    /// Follows the Lease, which has the exclusive bindings and the limits of Components.
    pub(super) fn follow_lease(&self, client: &Client, name: String, process: &Process) {
        let following = lease::follow(
            self.forwarder.clone(),
            Api::namespaced(client.clone(), &self.config.namespace),
            name,
            unique_name(),
            process.health().clone(),
            self.draining.clone(),
            process.stopping(),
        );
        spawn(process, "lease", following);
    }

    /// Streams the app's endpoints, and its pods that have a sidecar.
    fn discover(&self, client: Option<&Client>) -> BoxStream<'static, Input> {
        let config = &self.config;
        if let (AppLocation::Pods { service, port, .. }, Some(client)) = (config.location(), client)
        {
            let watch = |service: &str, slices| {
                service_endpoints(client.clone(), &config.namespace, service, slices)
            };
            let sidecars = match &config.instance {
                Some(names) => watch(&names.sidecar_service(), Slices::new(None))
                    .map(Input::Sidecars)
                    .boxed(),
                None => no_sidecars().boxed(),
            };
            return stream::select(
                watch(service, Slices::of_app(*port)).map(Input::Endpoints),
                sidecars,
            )
            .boxed();
        }
        let interval = config.resolve_interval;
        let host = stream::iter(config.location().host().cloned());
        let endpoints = host.flat_map(move |host| host_endpoints(host, interval));
        no_sidecars().chain(endpoints.map(Input::Endpoints)).boxed()
    }
}

fn no_sidecars() -> impl Stream<Item = Input> {
    stream::iter([Input::Sidecars(Vec::new())])
}

/// Returns a name that differs from those of other replicas, and of earlier processes in this pod.
fn unique_name() -> String {
    let system = rustix::system::uname();
    let host = system.nodename().to_string_lossy();
    format!("{host}_{:x}", random::number())
}
