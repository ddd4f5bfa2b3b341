//! Stands in for the controllers of `OpenFunction`, which cannot be installed. Creates the same objects
//! in the same order (`OpenFunction`: `pkg/core/serving` and `controllers/core`).

use std::{path::Path, thread::sleep, time::Duration};

use serde_json::{Value, json};
use trilby_e2e::{Apps, modes::rolled_out};

use crate::cluster::shared::wait_until;

const KINDS: &str = include_str!("../../../../../manifests/openfunction.yaml");
const API_VERSION: &str = "core.openfunction.io/v1beta2";
const SERVING: &str = "openfunction.io/serving";
const PROTOCOL: &str = "dapr.io/app-protocol";

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Language {
    Go,
    Java,
    JavaScript,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Runtime {
    /// The function has a topic trigger and a binding trigger.
    Deployment,
    /// The function has a topic trigger and an HTTP trigger.
    Knative,
}

/// A Function with the name `function`.
pub(super) struct Function<'a> {
    apps: &'a Apps<'a>,
    language: Language,
    runtime: Runtime,
    /// The folder into which the programs are installed.
    folder: &'a Path,
}

impl<'a> Function<'a> {
    /// Applies the Function, as a user would write it.
    pub(super) fn create(
        apps: &'a Apps<'a>,
        language: Language,
        runtime: Runtime,
        folder: &'a Path,
    ) -> Self {
        let kube = apps.kube;
        kube.apply(KINDS).unwrap();
        let established = ["wait", "--for=condition=Established", "--filename=-"];
        kube.run_with_stdin(&established, KINDS).unwrap();
        let level = "pod-security.kubernetes.io/enforce=privileged";
        let label = ["label", "--overwrite", "namespace", kube.namespace(), level];
        kube.run(&label).unwrap();
        let mut serving = json!({
            "annotations": {"trilby.dev/mode": "shared-deployment"},
            "triggers": {"dapr": [{"name": "orders", "topic": "orders"}]},
            "outputs": [{"dapr": {"name": "ledger", "operation": "create"}}],
        });
        if runtime == Runtime::Knative {
            serving["triggers"]["http"] = json!({"port": 8080});
        }
        if language != Language::Java {
            serving["annotations"][PROTOCOL] = json!("http");
        }
        if language == Language::Go {
            // Version 0.5 of the framework keeps the event in one context, so concurrent events
            // overwrite each other. daprd limits the concurrency of events only over HTTP.
            serving["annotations"]["dapr.io/app-max-concurrency"] = json!("1");
        }
        let function = json!({
            "apiVersion": API_VERSION, "kind": "Function",
            "metadata": {"name": "function"}, "spec": {"serving": serving},
        });
        kube.apply(&function.to_string()).unwrap();
        Self {
            apps,
            language,
            runtime,
            folder,
        }
    }

    /// Creates a revision. Once it runs, names it in the status and deletes the previous revision.
    pub(super) fn deploy(&self, revision: u8) {
        let kube = self.apps.kube;
        let name = format!("revision-{revision}");
        let serving =
            json!({"apiVersion": API_VERSION, "kind": "Serving", "metadata": {"name": name}});
        kube.apply(&serving.to_string()).unwrap();
        let uid = &kube
            .json(&["get", "servings.core.openfunction.io", &name])
            .unwrap()["metadata"]["uid"];
        let owner = json!({
            "apiVersion": API_VERSION, "kind": "Serving", "name": name, "uid": uid, "controller": true,
        });
        let (mut objects, context) = self.components(&name);
        objects.push(self.workload(&name, &context));
        for mut object in objects {
            object["metadata"]["labels"] = json!({SERVING: name});
            object["metadata"]["ownerReferences"] = json!([owner]);
            kube.apply(&object.to_string()).unwrap();
        }
        let mut status = json!({"lastSuccessfulResourceRef": name});
        if self.runtime == Runtime::Knative {
            let ready = [
                "wait",
                "--for=condition=Ready",
                "ksvc",
                &name,
                "--timeout=5s",
            ];
            wait_until(self.apps, "the Knative Service is ready", || {
                kube.run(&ready).is_ok()
            });
            status["service"] = json!(name);
        } else {
            rolled_out(self.apps, &format!("deployment/{name}")).unwrap();
        }
        let patch = format!("--patch={}", json!({"status": {"serving": status}}));
        kube.run(&["patch", "function", "function", "--type=merge", &patch])
            .unwrap();
        if revision > 1 {
            // The garbage collector deletes in any order, and this one is the worst.
            let output = format!("component/revision-{}-ledger", revision - 1);
            kube.run(&["delete", &output]).unwrap();
            sleep(Duration::from_secs(1));
        }
        let others = format!("--field-selector=metadata.name!={name}");
        kube.run(&["delete", "servings.core.openfunction.io", &others])
            .unwrap();
    }

    pub(super) fn scale(&self, pods: u8) {
        let (selector, pods) = (
            format!("--selector={SERVING}"),
            format!("--replicas={pods}"),
        );
        self.apps
            .kube
            .run(&["scale", "deployment", &selector, &pods])
            .unwrap();
    }

    fn app_id(&self) -> String {
        format!("function-{}", self.apps.kube.namespace())
    }

    /// Returns the Components of a revision, and the context that tells the function their names.
    fn components(&self, revision: &str) -> (Vec<Value>, Value) {
        let ledger = format!("http://ledger.{}:3000/events", self.apps.kube.namespace());
        let mut all = vec![
            ("outputs", "ledger", "bindings.http", "url", &*ledger),
            (
                "inputs",
                "orders",
                "pubsub.redis",
                "redisHost",
                "redis:6379",
            ),
        ];
        if self.runtime == Runtime::Deployment {
            all.push(("inputs", "cron", "bindings.cron", "schedule", "@every 1s"));
        }
        let mut context = json!({"name": "function", "runtime": "Async", "port": "8080"});
        let components = all.into_iter().map(|(direction, name, kind, key, value)| {
            let component = format!("{revision}-{name}");
            context[direction][name] = json!({
                "uri": name, "componentName": component, "componentType": kind, "operation": "create",
            });
            json!({
                "apiVersion": "dapr.io/v1alpha1", "kind": "Component",
                "metadata": {"name": component}, "scopes": [self.app_id()],
                "spec": {"type": kind, "version": "v1", "metadata": [{"name": key, "value": value}]},
            })
        });
        (components.collect(), context)
    }

    fn workload(&self, revision: &str, context: &Value) -> Value {
        let function = self
            .apps
            .kube
            .json(&["get", "function", "function"])
            .unwrap();
        let mut annotations = json!({
            "dapr.io/enabled": "false", "dapr.io/app-id": self.app_id(), "dapr.io/app-port": "8080",
            PROTOCOL: "grpc", "dapr.io/log-as-json": "true",
        });
        for (key, value) in function["spec"]["serving"]["annotations"]
            .as_object()
            .unwrap()
        {
            annotations[key] = value.clone();
        }
        let variables = [
            ("APP_PROTOCOL", annotations[PROTOCOL].as_str().unwrap()),
            ("FUNC_CONTEXT", &context.to_string()),
            ("POD_NAMESPACE", self.apps.kube.namespace()),
            ("REVISION", revision),
        ];
        let mut env = variables
            .map(|(name, value)| json!({"name": name, "value": value}))
            .to_vec();
        env.push(
            json!({"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}),
        );
        let labels = json!({"app": "function", SERVING: revision});
        let metadata = json!({"labels": labels, "annotations": annotations});
        let mut spec = json!({"template": {"metadata": metadata, "spec": self.pod(&env)}});
        let (api_version, kind) = match self.runtime {
            Runtime::Knative => ("serving.knative.dev/v1", "Service"),
            Runtime::Deployment => {
                spec["selector"] = json!({"matchLabels": labels});
                ("apps/v1", "Deployment")
            }
        };
        json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": revision}, "spec": spec})
    }

    /// Returns a pod that mounts the program and its libraries from the host.
    fn pod(&self, env: &[Value]) -> Value {
        let (folder, command) = match self.language {
            Language::Go => ("go", json!(["./function"])),
            Language::JavaScript => ("javascript", json!(["./node", "main.js"])),
            Language::Java => (
                "java",
                json!([
                    "jre/bin/java",
                    "-XX:TieredStopAtLevel=1",
                    "--class-path=target/classes:target/dependency/*",
                    "Function"
                ]),
            ),
        };
        let folder = self.folder.join(folder);
        let paths = [
            ("function", &*folder),
            ("usr", "/usr".as_ref()),
            ("lib", "/usr/lib".as_ref()),
            ("lib64", "/lib64".as_ref()),
        ];
        let mounts = paths.map(
            |(name, _)| json!({"name": name, "mountPath": format!("/{name}"), "readOnly": true}),
        );
        json!({
            "containers": [{
                "name": "function", "image": "docker.io/local/pause:1", "imagePullPolicy": "IfNotPresent",
                "workingDir": "/function", "command": command, "env": env,
                "ports": [{"containerPort": 8080}], "volumeMounts": mounts,
            }],
            "volumes": paths.map(|(name, path)| json!({"name": name, "hostPath": {"path": path}})),
        })
    }
}
