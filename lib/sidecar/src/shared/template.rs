//! Builds the pod template of a shared instance: an unmodified daprd behind Trilby's proxy
//! (`docs/adr/0009`).
//!
//! ```text
//! relays ── 3525, mTLS ──> proxy ── loopback ──> daprd ── loopback ──> proxy ── 3525, mTLS ──> relays
//! other apps' daprds ───────────── 50002 ──────> daprd
//! ```
//!
//! daprd's HTTP and gRPC APIs for apps are bound to loopback with `--dapr-listen-addresses`. This
//! flag does not affect the internal gRPC port, the public port or the metrics port. Those ports
//! have separate listen addresses, which default to all interfaces (Dapr: `pkg/runtime/runtime.go`,
//! `pkg/api/http/server.go`).
//!
//! The pod always passes the `restricted` Pod Security Standard, regardless of the sidecar
//! settings.

mod app_volume;
mod daprd;
mod instance;
mod mounts;
mod pod;
mod proxy;
mod stop;

use k8s_openapi::api::core::v1::PodTemplateSpec;
use trilby_model::{APP_ID, rollout::REVISION};

pub use self::app_volume::AppVolume;
pub use self::instance::{App, Instance, TemplateError};
use self::{daprd::Daprd, instance::Channel};
use super::binding::with_short_delay;
use crate::{
    Defaults, InjectionInputs, SidecarConfig, Warning, defaults::SettingSources, options::Options,
    pod::Metadata,
};

/// The pod template of a shared instance, and warnings to show to the user.
#[derive(Clone, Debug)]
pub struct Template {
    /// The pod template for the instance's Deployment or DaemonSet.
    pub template: PodTemplateSpec,
    /// Warnings about settings that are invalid or have no effect.
    pub warnings: Vec<Warning>,
    /// Name of the Secret with the instance's certificate, if apps connect to the instance over TLS.
    pub tls_secret: Option<String>,
}

// === impl Instance ===

impl Instance {
    /// Builds the instance's pod template. `namespace` holds the default annotations of the
    /// instance's namespace.
    ///
    /// # Errors
    /// Fails if a Knative Service or a client requires TLS, or if the app's address has port 0.
    pub fn template(
        &self,
        config: &SidecarConfig,
        inputs: &InjectionInputs,
        namespace: &Defaults,
    ) -> Result<Template, TemplateError> {
        let mut annotations = self.annotations.clone();
        let revision = self.pod_annotations.get(REVISION);
        annotations.extend(revision.map(|revision| (REVISION.to_owned(), revision.clone())));
        annotations.insert(APP_ID.to_owned(), self.app_id().to_owned());
        let metadata = Metadata {
            namespace: self.namespace.clone(),
            annotations,
            ..Metadata::default()
        };
        let sources = SettingSources {
            pod: &metadata,
            namespace,
            cluster: &config.defaults.or(&daprd::LIVENESS),
        };
        let (mut options, mut warnings) = Options::read(sources, &stop::with_long_delay(config));
        warnings.extend(daprd::without_effect(&self.annotations));
        warnings.extend(self.missing_volumes(&options));
        if matches!(self.app, App::Knative(_)) && options.app.health.take().is_some() {
            warnings.push(knative_health_check_warning());
        }
        let domain = format!("{}.svc.{}", self.namespace, config.domain);
        let channel = self.app.channel(&options.app, &domain)?;
        if !matches!(channel, Channel::Pods(_) | Channel::None) {
            warnings.extend(options.app.concurrency_limit().map(concurrency_warning));
        }
        let (of_bound_pods, _) = Options::read(sources, &with_short_delay(config));
        let daprd = Daprd {
            pod_delay: of_bound_pods.shutdown.delay,
            instance: self,
            options: &options,
            channel: &channel,
        };
        let tls_secret = &options.container.api_tls_secret;
        Ok(Template {
            template: self.pods(&daprd, config, inputs),
            warnings,
            tls_secret: (!tls_secret.is_empty()).then(|| tls_secret.clone()),
        })
    }

    fn app_id(&self) -> &str {
        self.names.app_id()
    }
}

fn concurrency_warning(limit: i64) -> Warning {
    Warning::new(format!(
        "dapr.io/app-max-concurrency: the limit of {limit} applies to each replica of the instance, \
         and not to each pod of the app; adjust it, or set trilby.dev/mode to \"sidecar\""
    ))
}

fn knative_health_check_warning() -> Warning {
    Warning::new(
        "dapr.io/enable-app-health-check: health checks would keep a Knative Service from scaling \
         to zero, so they are disabled; remove the annotation, and use a readiness probe instead",
    )
}

#[cfg(test)]
mod tests;
