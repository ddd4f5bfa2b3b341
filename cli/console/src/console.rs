//! Builds the content of a page for one caller, from the cluster state and the responses of pods.

use std::sync::Arc;
use std::time::Duration;

use futures::future::OptionFuture;
use kube::Client;
use tokio_util::sync::CancellationToken;
use trilby_check::{MAX_TOTAL_RESPONSE_BYTES, PodAccess, Pods, max_bytes};
use trilby_console_core::workflow::lacks_worker;
use trilby_console_core::{Content, Features, Frame, LocalSidecar, Query, Rights, View};
use trilby_runtime::now;

use crate::access::Authorizer;
use crate::cluster::{Cluster, ClusterState};
use crate::error::Unavailable;
use crate::limits::{FairLimiter, Permit};
use crate::lookups::{Lookups, MAX_LOOKUP_BYTES, local_sidecars};
use crate::request::{Caller, PageRequest};
use crate::sessions::Sessions;
use crate::tenant::Tenant;
use crate::unread::UnreadPages;

/// Timeout for all pod requests of one page.
const POD_REQUESTS_TIMEOUT: Duration = Duration::from_secs(15);
/// Memory budget for the pod responses of all pages, in bytes. Each tenant can use up to
/// [`MAX_TOTAL_RESPONSE_BYTES`] of this budget.
const POD_RESPONSE_BYTES: usize = 3 * MAX_TOTAL_RESPONSE_BYTES;

/// The state that all request handlers share.
#[derive(Clone)]
pub(crate) struct Console {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) lookups: Lookups,
    /// False if the console shows the sidecars on its own host instead of a cluster.
    pub(crate) has_cluster: bool,
    pods: Pods,
    pod_response_bytes: FairLimiter<Tenant>,
    pub(crate) unread: UnreadPages,
    authorizer: Arc<Authorizer>,
    pub(crate) sessions: Sessions,
    pub(crate) stopping: CancellationToken,
}

/// Everything that determines what one caller sees, apart from the cluster's state.
pub(crate) struct Viewer {
    rights: Arc<Rights>,
    features: Features,
    local_sidecars: Option<Vec<LocalSidecar>>,
}

// === impl Console ===

impl Console {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        client: Client,
        pod_access: PodAccess,
        stopping: CancellationToken,
    ) -> Self {
        Self {
            cluster,
            lookups: Lookups::new(client.clone()),
            has_cluster: true,
            pods: Pods::new(client.clone(), pod_access),
            sessions: Sessions::new(client.clone()),
            pod_response_bytes: FairLimiter::new(POD_RESPONSE_BYTES, MAX_TOTAL_RESPONSE_BYTES),
            unread: UnreadPages::default(),
            authorizer: Arc::new(Authorizer::new(client)),
            stopping,
        }
    }

    /// Looks up what `caller` can see and do.
    pub(crate) async fn viewer(&self, caller: &Caller) -> Result<Viewer, Unavailable> {
        let rights = match caller {
            Caller::Local => Arc::new(Rights::all()),
            Caller::LoggedIn(session) => {
                let namespaces = || self.cluster.with(|state| state.facts.namespaces());
                self.authorizer.rights(session, namespaces).await?
            }
        };
        Ok(Viewer {
            rights,
            features: self.lookups.features(matches!(caller, Caller::Local)),
            local_sidecars: if self.has_cluster {
                None
            } else {
                Some(local_sidecars().await)
            },
        })
    }

    /// Calls `read` with the view of `viewer`. This is the only place that applies a caller's
    /// rights to the cluster state.
    pub(crate) fn with_view<T>(
        &self,
        viewer: &Viewer,
        read: impl FnOnce(View<'_>, &ClusterState) -> T,
    ) -> T {
        self.cluster.with(|state| {
            let view = state
                .view(&viewer.rights)
                .at(now())
                .with_features(viewer.features);
            read(
                view.with_local_sidecars(viewer.local_sidecars.as_deref()),
                state,
            )
        })
    }

    /// Builds the content of a page for the caller.
    ///
    /// Returns `None` if the page does not exist or is not visible.
    pub(crate) async fn content(
        &self,
        request: &PageRequest,
    ) -> Result<Option<Content>, Unavailable> {
        let Some(page) = &request.page else {
            return Ok(None);
        };
        let viewer = self.viewer(&request.caller).await?;
        let query = &request.query;
        let (requests, lookup) = self.with_view(&viewer, |view, _| {
            (page.requests(view, query), page.lookup(view, query))
        });
        let bytes = max_bytes(&requests) + lookup.as_ref().map_or(0, |_| MAX_LOOKUP_BYTES);
        let _memory = self.reserve(request.caller.tenant(), bytes).await?;
        let found = OptionFuture::from(lookup.map(|lookup| self.lookups.find(lookup)));
        let (responses, found) =
            tokio::join!(self.pods.collect(requests, POD_REQUESTS_TIMEOUT), found);
        Ok(self.with_view(&viewer, |view, state| {
            let content = page.content(view.with_found(found.as_ref()), query, &responses)?;
            Some(
                content
                    .with_caveat(viewer.rights.missing())
                    .with_caveat(state.caveat()),
            )
        }))
    }

    /// Returns true if the app of the requested workflow instance is known to have no worker.
    pub(crate) async fn lacks_worker(
        &self,
        viewer: &Viewer,
        request: &PageRequest,
    ) -> Result<bool, Unavailable> {
        let Some(page) = &request.page else {
            return Ok(false);
        };
        let requests = self.with_view(viewer, |view, _| page.worker_requests(view));
        let tenant = request.caller.tenant();
        let _memory = self.reserve(tenant, max_bytes(&requests)).await?;
        let responses = self.pods.collect(requests, POD_REQUESTS_TIMEOUT).await;
        Ok(lacks_worker(&responses))
    }

    /// Reserves memory for the responses that one page needs.
    async fn reserve(
        &self,
        tenant: Tenant,
        bytes: usize,
    ) -> Result<Option<Permit<Tenant>>, Unavailable> {
        // A page that sends no requests must not queue behind the pages that do.
        if bytes == 0 {
            return Ok(None);
        }
        let bytes = bytes.min(MAX_TOTAL_RESPONSE_BYTES);
        Ok(Some(self.pod_response_bytes.acquire(tenant, bytes).await?))
    }

    pub(crate) fn cluster_name(&self) -> String {
        self.cluster.with(|state| state.report.name.clone())
    }

    /// Renders `content` with `renderer`, in the frame of the requested page.
    pub(crate) fn render(
        &self,
        request: &PageRequest,
        content: &Content,
        renderer: fn(Frame<'_>, &Content, &Query) -> String,
    ) -> String {
        let frame = Frame {
            path: &request.path,
            cluster: &self.cluster_name(),
            user: request.caller.user(),
            has_cluster: self.has_cluster,
        };
        renderer(frame, content, &request.query)
    }
}
