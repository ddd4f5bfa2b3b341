//! Starts the relay's tasks according to its flags.

use std::{env, future::ready, num::NonZeroU16, process::ExitCode, sync::Arc, time::Duration};

use tokio::time::sleep;
use trilby_config::GoDuration;
use trilby_model::shared::key::API_TOKEN;
use trilby_runtime::{BoxError, Process, Service, chain};

use super::{AppChannel, Flags, Inbound, Outbound, readiness::Readiness, sockets};
use crate::{
    concurrency::ConcurrencyLimit,
    header_limits, headers,
    server::ConnectionLifetime,
    tasks::{listen, spawn},
    tls::{KeysError, RelayKeys, Role},
};

/// How long calls in flight may continue when the relay stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);

/// A configured relay that has not started yet.
struct Relay<'a> {
    flags: &'a Flags,
    keys: RelayKeys,
    inbound: Arc<Inbound>,
    outbound: Arc<Outbound>,
}

/// Runs the relay until it has received a shutdown signal, and its exit delay has passed.
pub fn run(flags: &Flags) -> ExitCode {
    let relay = match Relay::new(flags) {
        Ok(relay) => relay,
        Err(error) => {
            eprintln!("relay: {}", chain(&error));
            return ExitCode::FAILURE;
        }
    };
    let service = Service {
        name: "relay",
        flags: flags.process.clone(),
        routes: Readiness::new(relay.inbound.clone(), relay.outbound.clone()).routes(),
    };
    // One thread is enough for one pod, and saves memory and wake-ups.
    trilby_runtime::run_on(1, service, |process| ready(relay.start(&process)))
}

impl<'a> Relay<'a> {
    fn new(flags: &'a Flags) -> Result<Self, KeysError> {
        header_limits::allow(flags.read_buffer_size.unwrap_or_default());
        let keys = RelayKeys::read(&flags.keys_file, Role::Relay)?;
        let channel = AppChannel {
            host: flags.app_host.clone(),
            port: flags.app_port.map(NonZeroU16::get),
            tls: flags.app_tls,
            token: headers::token(&env::var("APP_API_TOKEN").unwrap_or_default()),
            limit: ConcurrencyLimit::new(flags.app_max_concurrency),
        };
        let inbound = Inbound::new(channel, keys.clone());
        let outbound = Outbound::new(
            &flags.instance,
            flags.instance_port,
            keys.clone(),
            &env::var(API_TOKEN).unwrap_or_default(),
            inbound.clone(),
        );
        Ok(Self {
            flags,
            keys,
            inbound,
            outbound,
        })
    }

    fn start(self, process: &Process) -> Result<(), BoxError> {
        let flags = self.flags;
        let lifetime = ConnectionLifetime::until_stopped(process.stopping(), DRAIN_TIMEOUT);
        let apis = [
            ("http", "http-socket", flags.http_port),
            ("grpc", "grpc-socket", flags.grpc_port),
        ];
        for (api, socket_task, port) in apis {
            let listener = listen(api, "localhost", port)?;
            let serving = self.outbound.clone().serve(listener, lifetime.clone());
            spawn(process, api, serving);
            if let Some(prefix) = &flags.socket_prefix {
                let path = format!("{prefix}-{api}.socket");
                let socket = sockets::bind(path.as_ref());
                let socket = socket.map_err(|error| format!("failed to bind {path}: {error}"))?;
                process.spawn_until_stopping(socket_task, sockets::serve(socket, port));
            }
        }
        let listener = listen("app", "", flags.relay_port)?;
        spawn(
            process,
            "app",
            self.inbound.clone().serve(listener, lifetime),
        );
        process.spawn_until_stopping("replicas", self.outbound.follow_replicas());
        process.spawn_until_stopping("keys", self.keys.follow(flags.keys_file.clone()));
        if let Some(delay) = flags.exit_delay.and_then(GoDuration::as_std) {
            process.postpone_shutdown(async move { sleep(delay).await });
        }
        Ok(())
    }
}
