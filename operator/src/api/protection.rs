//! Keeps sidecars from running without the encryption and the middleware that their resources ask for.
//!
//! The decisions follow from the current resources and pods, and from what each sidecar has read from
//! this operator.

use std::{net::SocketAddr, sync::Arc};

use serde_json::Value;
use tonic::Status;
use trilby_diagnostics::Reason;
use trilby_identity_core::Workload;
use trilby_model::Kind;
use trilby_operator_core::{
    change::EventType,
    protection::{
        Protection, exposure, ignored_keys, may_serve_pipeline, misspelled_scope, pipeline_needs,
        require_keys, restricts, skips_guard,
    },
    resource::{Resource, placeholder},
    rolling_restart::MAX_ROLLING_RESTART,
};
use trilby_runtime::{chain, now};

use super::Api;
use super::caller::{Caller, Stage};
use super::render::RenderError;

const RESTARTING: &str =
    "sidecars may still use the middleware or the secret scopes of its previous version";
const DELETED: &str =
    "the operator withholds all Components, because the app's Configuration does not exist";

fn visible<'a>(components: &'a [Arc<Resource>], app: &Workload) -> Vec<&'a Resource> {
    let all = components.iter().map(Arc::as_ref);
    all.filter(|component| component.is_visible_to(&app.app_id))
        .collect()
}

/// Returns true if some sidecars may not have restarted since the Configuration changed.
fn is_rolling_out(configuration: &Resource) -> bool {
    configuration.generation() > Some(1) && is_recent(configuration)
}

fn is_recent(configuration: &Resource) -> bool {
    configuration.written() > Some(now() - MAX_ROLLING_RESTART)
}

impl Api {
    /// Refuses a sidecar that would run unprotected with `configuration`.
    pub(super) async fn admit(
        &self,
        app: &Workload,
        configuration: &Resource,
    ) -> Result<(), Status> {
        if matches!(
            configuration.protection(),
            Protection::Pipeline | Protection::SecretScopes
        ) {
            self.available(Kind::Component).await?;
        }
        let Some(cause) = self.exposure(app, configuration) else {
            return Ok(());
        };
        let note = format!(
            "app {} may not start with {configuration:?}: {cause}",
            app.app_id
        );
        self.report(configuration, &note).await;
        Err(Status::unavailable(note))
    }

    /// Checks a list of Components against the app's Configurations. Returns a placeholder if a
    /// running sidecar must discard the list, because it would unload middleware that it needs.
    pub(super) async fn protect_list(&self, caller: &Caller) -> Result<Option<Vec<u8>>, Status> {
        let app = &caller.app;
        if caller.stage == Stage::Starting {
            self.require_tokens(app).await?;
        }
        for configuration in self.protective_configurations(app).await {
            if caller.stage == Stage::Starting {
                // A request does not identify its pod. While the app moves to another Configuration,
                // the request for the Configuration alone decides.
                if !self.pods.refer_to_other(app, configuration.name()) {
                    self.admit(app, &configuration).await?;
                }
            } else if let Some(cause) = self.exposure(app, &configuration) {
                return Ok(Some(configuration.placeholder(&cause)));
            } else if (*configuration.protection() == Protection::Pipeline
                && is_rolling_out(&configuration))
                || self.may_lack(caller.address, &configuration)
            {
                return Ok(Some(configuration.placeholder(RESTARTING)));
            }
        }
        // The Configuration may have been deleted while this request waited.
        Ok(self.protect_orphan(caller).await)
    }

    /// Returns a placeholder if a running sidecar must discard a list of Components, because it
    /// [may have the pipelines of a deleted Configuration](Self::unknown_pipelines).
    pub(super) async fn protect_orphan(&self, caller: &Caller) -> Option<Vec<u8>> {
        if caller.stage == Stage::Starting {
            return None;
        }
        let cause = self.unknown_pipelines(&caller.app).await?;
        Some(placeholder("configuration", &cause))
    }

    /// Returns the cause if the operator cannot tell which guards the app's running sidecars need. A
    /// sidecar keeps the pipelines of a deleted Configuration until it restarts.
    async fn unknown_pipelines(&self, app: &Workload) -> Option<String> {
        self.await_pipelines().await;
        let configurations = self.stores.of(Kind::Configuration);
        let is_deleted = |name: &str| configurations.get(&app.namespace, name).is_none();
        match self.pods.refer_to_any(app, is_deleted).await {
            Ok(is_missing) => is_missing.then(|| DELETED.to_owned()),
            Err(error) => Some(chain(&*error)),
        }
    }

    /// An operator that has just started must not take an empty store for the cluster's state.
    async fn await_pipelines(&self) {
        for kind in [Kind::Configuration, Kind::Component] {
            self.stopping
                .run_until_cancelled(self.stores.of(kind).available())
                .await;
        }
    }

    /// Refuses the sidecars of an app if one of its pods names a Secret with an empty token.
    ///
    /// daprd does not retry this error, but exits. It gets the token from an environment variable, so
    /// only a new container has the corrected value.
    async fn require_tokens(&self, app: &Workload) -> Result<(), Status> {
        let tokens = self.pods.token_secrets(app).await;
        let tokens = tokens.map_err(|error| Status::unavailable(chain(&*error)))?;
        let empty = self.secrets.empty_tokens(&app.namespace, &tokens).await;
        let empty = empty.map_err(|error| Status::unavailable(chain(&error)))?;
        match empty.first() {
            Some(cause) => Err(Status::failed_precondition(cause)),
            None => Ok(()),
        }
    }

    /// Returns true if an event would take a guard away from a running sidecar, or give it a secret
    /// store without its scope.
    ///
    /// The deletion of a guard is never sent, because the sidecar may not have restarted with the
    /// current Configuration yet. The next list unloads a guard that is no longer needed.
    pub(super) async fn weakens_protection(
        &self,
        app: &Workload,
        address: SocketAddr,
        resource: &Resource,
        event: EventType,
    ) -> bool {
        if resource.kind() != Kind::Component {
            return false;
        }
        if event == EventType::Deleted && *resource.protection() == Protection::Guard {
            return true;
        }
        if may_serve_pipeline(resource) && self.unknown_pipelines(app).await.is_some() {
            return true;
        }
        let configurations = self.protective_configurations(app).await;
        configurations.iter().any(|configuration| {
            let namespace = self.stores.of(Kind::Component).list(&app.namespace);
            let lacks_scope = || {
                misspelled_scope(configuration, &namespace, &[resource]).is_some()
                    || (self.may_lack(address, configuration)
                        && restricts(configuration, resource.name()))
            };
            skips_guard(configuration, &visible(&namespace, app), resource.name())
                || (event != EventType::Deleted && lacks_scope())
        })
    }

    /// Returns true if the sidecar at `address` may run with an earlier version of `configuration`,
    /// or with a deleted one of the same name.
    fn may_lack(&self, address: SocketAddr, configuration: &Resource) -> bool {
        let read = self.restarts.last_read(address, Kind::Configuration);
        is_recent(configuration) && read < configuration.received()
    }

    /// Returns true if a sidecar of the app would be refused after a restart.
    pub(super) async fn is_refused(&self, app: &Workload) -> bool {
        let configurations = self.protective_configurations(app).await;
        let mut configurations = configurations.iter();
        configurations.any(|configuration| self.exposure(app, configuration).is_some())
            || self.require_tokens(app).await.is_err()
    }

    /// Returns true if a pipeline of the app [needs](pipeline_needs) `component`.
    pub(super) async fn pipeline_needs(&self, app: &Workload, component: &Resource) -> bool {
        let configurations = self.protective_configurations(app).await;
        configurations.iter().any(|configuration| {
            self.with_components(app, |all| pipeline_needs(configuration, all, component))
        })
    }

    /// Changes `object`, the content of `component`, so that daprd either protects the app or fails
    /// to load it. Returns an error if no such change exists.
    pub(super) async fn enforce(
        &self,
        app: &Workload,
        component: &Resource,
        object: &mut Value,
    ) -> Result<(), RenderError> {
        match component.protection() {
            Protection::Ineffective(cause) => {
                return Err(RenderError::Unprotected(cause.to_string()));
            }
            Protection::Encryption => {
                let has_store = !self.pods.lack_built_in_store(app).await?;
                let ignored = self.with_components(app, |all| ignored_keys(object, all, has_store));
                if let Some(cause) = ignored.or_else(|| require_keys(object, has_store).err()) {
                    let note = format!("app {} does not get {component:?}: {cause}", app.app_id);
                    self.report(component, &note).await;
                    return Err(RenderError::Unprotected(cause));
                }
            }
            Protection::Guard | Protection::OptionalSecretStore
                if object["spec"]["ignoreErrors"] == true =>
            {
                let is_used = self.pipeline_needs(app, component).await;
                object["spec"]["ignoreErrors"] = (!is_used).into();
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns the cause if the app would run unprotected with `configuration`.
    pub(super) fn exposure(&self, app: &Workload, configuration: &Resource) -> Option<String> {
        let namespace = self.stores.of(Kind::Component).list(&app.namespace);
        exposure(configuration, &namespace, &visible(&namespace, app))
    }

    /// Returns the app's Configurations that have middleware, secret scopes or an ineffective access rule.
    async fn protective_configurations(&self, app: &Workload) -> Vec<Arc<Resource>> {
        self.await_pipelines().await;
        let mut used = Vec::new();
        for configuration in self.stores.of(Kind::Configuration).list(&app.namespace) {
            if *configuration.protection() == Protection::None {
                continue;
            }
            let is_used = self.pods.refer_to(app, configuration.name()).await;
            let is_used = is_used.unwrap_or_else(|error| {
                tracing::debug!(
                    error = chain(&*error),
                    "failed to list pods; assuming that the app uses {configuration:?}"
                );
                true
            });
            used.extend(is_used.then_some(configuration));
        }
        used
    }

    fn with_components<T>(&self, app: &Workload, read: impl FnOnce(&[&Resource]) -> T) -> T {
        let components = self.stores.of(Kind::Component).list(&app.namespace);
        read(&visible(&components, app))
    }

    /// Publishes an Event, because the status of a resource cannot show a cause that depends on the app.
    async fn report(&self, resource: &Resource, note: &str) {
        let about = resource.object_ref();
        let reason = Reason::ProtectionIneffective;
        if self
            .events
            .warn_once(&about, "Withhold", reason, note)
            .await
        {
            tracing::warn!("{note}");
        }
    }
}
