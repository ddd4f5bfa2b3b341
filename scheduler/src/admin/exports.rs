//! Streams all jobs to a client that writes a backup.

use std::{mem, sync::Arc};

use async_stream::try_stream;
use futures::{StreamExt, TryStreamExt, stream::BoxStream};
use parking_lot::Mutex;
use tonic::{Request, Response, Status};
use trilby_proto::backup::v1::{ExportRequest, ExportResponse, exports_server::Exports};
use trilby_scheduler_backup::batches;
use trilby_scheduler_core::Usage;

use super::{deadline::in_time, pause::Pause};
use crate::{
    security::Security,
    store::{Store, exported},
};

/// Implementation of the `Exports` gRPC service.
#[derive(Clone, Debug)]
pub(crate) struct Exporter {
    store: Store,
    usage: Arc<Mutex<Usage>>,
    installation: String,
    pub(super) pause: Pause,
    /// Set if callers must be authorized by their SPIFFE ID.
    security: Option<Security>,
}

// === impl Exporter ===

impl Exporter {
    /// Creates the service for the admin endpoint, on which every caller is an administrator.
    pub(crate) fn new(
        store: Store,
        usage: Arc<Mutex<Usage>>,
        installation: String,
        pause: Pause,
    ) -> Self {
        Self {
            store,
            usage,
            installation,
            pause,
            security: None,
        }
    }

    /// Restricts the service to the pod that takes the scheduled backups.
    pub(crate) fn only_for_backups(self, security: Security) -> Self {
        Self {
            security: Some(security),
            ..self
        }
    }
}

#[tonic::async_trait]
impl Exports for Exporter {
    type ExportStream = BoxStream<'static, Result<ExportResponse, Status>>;

    async fn export(
        &self,
        request: Request<ExportRequest>,
    ) -> Result<Response<Self::ExportStream>, Status> {
        if let Some(security) = &self.security {
            security.authorize_backups(&request)?;
        }
        let mut installation = self.installation.clone();
        if let Some(id) = &request.get_ref().replica {
            if self.security.is_some() {
                return Err(Status::failed_precondition(
                    "only the admin endpoint can read the volume of a replica",
                ));
            }
            let responses = self.store.export_volume(id).await?;
            let responses = responses.map_ok(move |response| ExportResponse {
                installation: mem::take(&mut installation),
                ..response
            });
            return Ok(Response::new(responses.boxed()));
        }
        self.pause.check().await?;
        let restore = in_time(self.store.restore()).await?;
        if restore.is_some_and(|restore| restore.is_unfinished()) {
            return Err(Status::failed_precondition(
                "a restore is unfinished, so a backup would be incomplete; wait for the restore, \
                 resume it, or run `trilby scheduler abort-restore`",
            ));
        }
        tracing::info!("exporting all jobs for a backup");
        let expected_jobs = self.usage.lock().jobs() as u64;
        let mut stored = self.store.export("");
        let responses = try_stream! {
            yield ExportResponse { jobs: Vec::new(), expected_jobs, installation, time: None };
            while let Some(jobs) = in_time(stored.try_next()).await? {
                for jobs in batches(jobs.into_iter().map(exported)) {
                    yield ExportResponse { jobs, expected_jobs, ..ExportResponse::default() };
                }
            }
        };
        Ok(Response::new(responses.boxed()))
    }
}
