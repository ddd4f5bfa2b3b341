//! The endpoint through which `trilby scheduler` backs up, restores and recovers jobs.
//!
//! The endpoint has no authentication of its own. In a pod it listens on the loopback interface, so
//! the API server authorizes each client that forwards the port. On a host it listens on a Unix
//! socket that only the scheduler's user can open.

mod deadline;
mod exports;
mod origin;
mod pause;
mod restores;

use anyhow::Result;
use trilby_net::unix_incoming;
use trilby_proto::backup::v1::{exports_server::ExportsServer, restores_server::RestoresServer};
use trilby_runtime::Process;
use trilby_scheduler_backup::{MAX_MESSAGE_BYTES, admin};

use self::restores::Restorer;
pub(crate) use self::{
    exports::Exporter, origin::installation, pause::Pause, restores::report_unfinished_restores,
};
use crate::{flags::Flags, socket, store::Store};

/// Starts the endpoint that the flags select, if any.
///
/// # Errors
/// Returns an error if the port or the socket cannot be bound.
pub(crate) async fn start(
    process: &Process,
    flags: &Flags,
    store: &Store,
    exporter: Exporter,
) -> Result<()> {
    let service = Restorer::new(store.clone(), installation(flags), exporter.pause.clone());
    let restores = RestoresServer::new(service);
    let routes = store
        .admin_services()
        .add_service(restores.max_decoding_message_size(MAX_MESSAGE_BYTES))
        .add_service(ExportsServer::new(exporter));
    if let Some(port) = flags.admin_port {
        admin::serve(process, admin::listen(port).await?, routes);
    } else if let Some(path) = &flags.admin_socket {
        let listener = socket::listen(path)?;
        origin::record_pause(path, flags.paused)?;
        admin::serve(process, unix_incoming(listener), routes);
    }
    Ok(())
}
