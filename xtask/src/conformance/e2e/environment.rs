//! The control plane, images, stores and resources that Dapr's end-to-end suites expect.

use std::{
    ffi::OsString,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use trilby_cluster::{Spec, images};
use trilby_e2e::{Apps, Install, Kube};
use trilby_packaging::image::Image;
use trilby_packaging::image::PROGRAMS;
use trilby_test_process::output;
use trilby_test_tools::{DaprRelease, Progress, debian};

use super::{Model, registry};
use crate::{build::Profile, local};

/// The namespaces that the suites use. The names appear in Dapr's files and tests.
pub(super) const NAMESPACES: [&str; 3] = ["dapr-tests", "dapr-tests-2", "aa"];
const STORES: &str = include_str!("../../../../e2e/manifests/dapr-e2e-stores.yaml");

/// The files in Dapr's `tests/config` that the suites need in their namespace.
const RESOURCES: [&str; 26] = [
    "app_topic_subscription_routing",
    "app_topic_subscription_routing_grpc",
    "dapr_cron_binding",
    "dapr_in_memory_pubsub",
    "dapr_observability_test_config",
    "dapr_postgres_state",
    "dapr_postgres_state_actorstore",
    "dapr_redis_configuration",
    "dapr_redis_pubsub",
    "dapr_tests_cluster_role_binding",
    "dapr_vault_secretstore",
    "external_invocation_http_endpoint",
    "external_invocation_http_endpoint_tls",
    "externalinvocationcrd",
    "grpcproxyserverexternal_service",
    "kubernetes_allowlists_config",
    "kubernetes_allowlists_grpc_config",
    "kubernetes_redis_secret",
    "kubernetes_secret",
    "kubernetes_secret_config",
    "omithealthchecks_config",
    "pipeline",
    "pipeline_app",
    "preview_configurations",
    "pubsub_resiliency",
    "uppercase",
];
/// A Configuration named `daprsystem` that disables mTLS. The control plane must ignore it, because
/// it is in another namespace.
const FOREIGN_CONFIGURATION: &str = "ignore_daprsystem_config";

/// Apps that two suites deploy, but that are not part of Dapr's Go module. Trilby's test app
/// replaces them, with these arguments, and the tests that call them are skipped.
const REPLACED_APPS: [(&str, &[&str]); 2] = [
    ("service_invocation_grpc_proxy_client", &[]),
    (
        "service_invocation_grpc_proxy_server",
        &["--protocol=grpc", "--app-port=50051"],
    ),
];

/// A cluster that is ready for the suites.
pub(super) struct Environment {
    pub(super) kube: Kube,
    kubeconfig: PathBuf,
    registry: SocketAddr,
    node_address: String,
}

impl Environment {
    /// Starts the cluster and the control plane, and creates the suites' namespace with empty
    /// stores. `apps` are the names and binaries of Dapr's test apps.
    pub(super) fn start<'a>(
        workspace: &Path,
        profile: Profile,
        model: Model,
        apps: impl Iterator<Item = (&'a str, PathBuf)>,
    ) -> Result<Self> {
        debian::ensure(&[("/usr/lib/postgresql", "postgresql")], Progress)?;
        let (cluster, images) = local::prepare(
            workspace,
            profile,
            &PROGRAMS,
            Spec::with_nodes(model.nodes()),
        )?;
        let kube = Kube::local(&cluster).in_namespace(NAMESPACES[0]);
        let install = Install {
            kube: &kube,
            workspace,
            images: &images,
        };
        Progress.step("install the chart", || install.up())?;
        Progress.step("start the stores and create Dapr's test resources", || {
            create_resources(
                &kube,
                model,
                &DaprRelease::Baseline
                    .module(workspace)?
                    .dir
                    .join("tests/config"),
            )
        })?;
        let address = "--output=jsonpath={.items[0].status.addresses[0].address}";
        Ok(Self {
            registry: registry::serve(&app_images(&profile.folder(workspace), apps)?)?,
            node_address: kube.run(&["get", "nodes", address])?,
            kubeconfig: cluster.kubeconfig(),
            kube,
        })
    }

    /// Returns the environment variables that configure a suite (Dapr: `tests/runner`).
    pub(super) fn variables(&self) -> [(&str, OsString); 6] {
        [
            ("KUBECONFIG", self.kubeconfig.clone().into()),
            ("DAPR_TEST_NAMESPACE", self.kube.namespace().into()),
            ("DAPR_TEST_REGISTRY", self.registry.to_string().into()),
            ("DAPR_TEST_TAG", registry::TAG.into()),
            // Without this address, the suites wait for a load balancer.
            ("DAPR_TEST_MINIKUBE_IP", self.node_address.clone().into()),
            // The default request of 100m does not let all pods fit on two cores.
            ("DAPR_SIDECAR_CPU_REQUEST", "10m".into()),
        ]
    }

    /// Starts deleting the suites' namespaces.
    pub(super) fn remove(self) -> Result<()> {
        let mut namespaces = NAMESPACES.iter().map(|name| self.kube.in_namespace(name));
        namespaces.try_for_each(|kube| kube.delete_namespace())
    }
}

fn create_resources(kube: &Kube, model: Model, folder: &Path) -> Result<()> {
    for name in NAMESPACES {
        let kube = &kube.in_namespace(name);
        let image = String::new();
        Apps { kube, image }.down()?;
        model.create_namespace(kube)?;
    }
    let file = |name: &str| format!("--filename={}/{name}.yaml", folder.display());
    kube.apply(STORES)?;
    output(kube.kubectl(&["apply"]).args(RESOURCES.map(file)))?;
    kube.in_namespace(NAMESPACES[2])
        .run(&["apply", &file(FOREIGN_CONFIGURATION)])?;
    let ready = kube.run(&[
        "wait",
        "--for=condition=Ready",
        "pods",
        "--all",
        "--timeout=2m",
    ]);
    ready.with_context(|| kube.pod_table()).map(drop)
}

fn app_images<'a>(
    programs: &Path,
    apps: impl Iterator<Item = (&'a str, PathBuf)>,
) -> Result<Vec<Image>> {
    let test_app = programs.join("testapp");
    let image = |name: &str, program: &Path| images::from_host(&format!("e2e-{name}"), program);
    let replacements = REPLACED_APPS.into_iter().map(|(name, args)| {
        let mut image = image(name, &test_app)?;
        let args = args.iter().chain(&["--host-actors=false"]);
        image.entrypoint.extend(args.map(ToString::to_string));
        Ok(image)
    });
    apps.map(|(name, program)| image(name, &program))
        .chain(replacements)
        .collect()
}
