//! Runs the services that write the chart's objects as local processes. Each one has only the
//! permissions of its service account.

use std::{fs, path::Path, process::Command};

use serde_json::{Value, json};
use trilby_test_process::{CommandLine, free_ports, injector_environment};
use trilby_test_tools::ApiServer;

use super::{NAMESPACE, kubectl};
use crate::process::service::{Service, program};

/// Starts services against one API server, and keeps their credentials in `folder`.
pub(super) struct Services<'a> {
    pub(super) api: &'a ApiServer,
    pub(super) folder: &'a Path,
}

// === impl Services ===

impl Services<'_> {
    pub(super) fn sentry(&self) -> Service {
        let sentry = self.start("sentry", |command| {
            command.args(["--mode=kubernetes", "--trust-domain=cluster.local"]);
        });
        sentry.healthy();
        sentry
    }

    /// The operator cannot resolve sentry's address. It needs no certificate to write objects.
    pub(super) fn operator(&self) -> Service {
        let [webhook] = free_ports().unwrap();
        self.start("operator", |command| {
            command.args(CommandLine::operator(webhook).trust_anchors(&self.folder.join("ca.crt")));
        })
    }

    pub(super) fn injector(&self, sentry: &Service) -> Service {
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {
                "name": "injector", "namespace": NAMESPACE,
                "annotations": {"dapr.io/control-plane": "injector"},
            },
            "spec": {
                "serviceAccountName": "dapr-injector",
                "containers": [{"name": "injector", "image": "injector"}],
            },
        });
        self.api.create("pod", &pod.to_string()).unwrap();
        let request = "create token dapr-injector --audience=dapr.io/sentry \
                       --bound-object-kind=Pod --bound-object-name=injector";
        let token = self.folder.join("token");
        fs::write(&token, kubectl(self.api, request).unwrap().trim()).unwrap();
        self.start("injector", |command| {
            let sentry = format!("127.0.0.1:{}", sentry.port());
            let anchors = self.folder.join("ca.crt");
            command
                .envs(injector_environment(
                    "daprd",
                    "cluster.local",
                    &sentry,
                    &anchors,
                ))
                .env("DAPR_SENTRY_TOKEN_FILE", &token);
        })
    }

    fn start(&self, name: &str, configure: impl FnOnce(&mut Command)) -> Service {
        let kubeconfig = self.folder.join(name);
        fs::write(&kubeconfig, self.kubeconfig(name).to_string()).unwrap();
        let ports @ [port, healthz, metrics] = free_ports().unwrap();
        let flags = CommandLine::default().kubeconfig(&kubeconfig).port(port);
        let mut command = program(name);
        command
            .env("NAMESPACE", NAMESPACE)
            .env("DAPR_UNSAFE_SKIP_CONTAINER_UID_GID_CHECK", "true")
            .args(flags.monitoring_ports(healthz, metrics));
        configure(&mut command);
        Service::spawn(&mut command, ports)
    }

    fn kubeconfig(&self, name: &str) -> Value {
        let admin = fs::read(self.api.kubeconfig()).unwrap();
        let mut kubeconfig: Value = serde_json::from_slice(&admin).unwrap();
        let token = kubectl(self.api, &format!("create token dapr-{name}")).unwrap();
        kubeconfig["users"][0]["user"]["token"] = token.trim().into();
        kubeconfig
    }
}
