//! Test fixtures for sentry's stores: an in-memory API server and temporary files.

use std::sync::{Arc, Mutex};

use anyhow::Result;
use http::{HeaderValue, header::DATE};
use jiff::{SignedDuration, Timestamp, fmt::rfc2822::DateTimePrinter};
use k8s_openapi::ByteString;
use kube::Client;
use serde_json::{Value, json};
use tempfile::TempDir;
use trilby_config::GoDuration;
use trilby_fake_kube::{ApiServer, Request};
use trilby_identity_core::TrustDomain;
use trilby_sentry::{
    authority::Authority,
    kubernetes::Namespaces,
    metrics::Metrics,
    random::SystemRandom,
    store::{Secret, Store},
};
use trilby_sentry_core::{CaConfig, Parts, generate::Profile, reconcile::Names};

const SECRETS: &str = "/api/v1/namespaces/dapr-system/secrets";
const CONFIG_MAPS: &str = "/api/v1/namespaces/dapr-system/configmaps";
const NAME: &str = "dapr-trust-bundle";

/// Secret keys of the three parts of a trust bundle.
pub(crate) const KEYS: [&str; 3] = ["ca.crt", "issuer.crt", "issuer.key"];

pub(crate) fn config() -> CaConfig {
    CaConfig {
        names: names(str::to_owned),
        profile: profile("dapr-system"),
        rotates_by_age: true,
        rotates_long_lived: false,
        rotation_interval: SignedDuration::from_hours(2920),
        workload_ttl: SignedDuration::from_hours(24),
        tokens: None,
        key_id: None,
    }
}

fn names(name: impl Fn(&str) -> String) -> Names {
    Names {
        anchors: name("ca.crt"),
        issuer_chain: name("issuer.crt"),
        issuer_key: name("issuer.key"),
        jwt_key: name("jwt.key"),
        key_set: name("jwks.json"),
    }
}

pub(crate) fn profile(namespace: &str) -> Profile {
    Profile {
        trust_domain: TrustDomain::new("cluster.local").unwrap(),
        namespace: namespace.to_owned(),
        skew: GoDuration::from_secs(900),
        lifetime: GoDuration::from_secs(365 * 24 * 3600),
    }
}

/// Returns a CA with a one-year lifetime that was generated `days` days ago.
pub(crate) fn supplied(days: i64) -> Parts {
    let made = Timestamp::now() - SignedDuration::from_hours(24 * days);
    let parts = profile("dapr-system").generate(made, &SystemRandom);
    parts.unwrap()
}

/// Returns the trust anchors of the active CA as PEM.
pub(crate) fn anchors(authority: &Authority) -> Vec<u8> {
    authority.current().bundle.anchors_pem().into()
}

pub(crate) fn namespaces() -> Namespaces {
    Namespaces {
        own: "dapr-system".to_owned(),
        watched: None,
    }
}

pub(crate) async fn open_files(folder: &TempDir, mut config: CaConfig) -> Result<Authority> {
    config.names = names(|name| folder.path().join(name).display().to_string());
    let store = Store::Files(config.names.clone());
    Authority::open(store, config, Metrics::default()).await
}

/// An in-memory API server with the trust bundle Secret and `ConfigMap`.
pub(crate) struct Cluster {
    pub(crate) server: ApiServer,
    /// The client that all replicas in a test share.
    pub(crate) client: Client,
    requests: Mutex<Vec<Request>>,
    /// The `Date` header of the responses.
    date: Arc<Mutex<Option<HeaderValue>>>,
}

fn with_date(client: Client, date: Arc<Mutex<Option<HeaderValue>>>) -> Client {
    let service = tower::service_fn(move |request| {
        let client = client.clone();
        let date = date.lock().unwrap().clone();
        async move {
            let mut response = client.send(request).await?;
            response.headers_mut().remove(DATE);
            response.headers_mut().extend(date.map(|date| (DATE, date)));
            Ok::<_, kube::Error>(response)
        }
    });
    Client::new(service, "default")
}

impl Cluster {
    /// Creates the Secret and `ConfigMap` as the Helm chart does. If `parts` is given, it is stored
    /// in the Secret.
    pub(crate) fn new(parts: Option<&Parts>) -> Self {
        let server = ApiServer::new();
        let date = Arc::default();
        let cluster = Self {
            client: with_date(server.client(), Arc::clone(&date)),
            date,
            server,
            requests: Mutex::default(),
        };
        cluster.replace(parts);
        cluster.publish("");
        cluster
    }

    /// Stops the API server's clock at `time`.
    pub(crate) fn set_clock(&self, time: Timestamp) {
        let date = DateTimePrinter::new().timestamp_to_rfc9110_string(&time);
        *self.date.lock().unwrap() = Some(date.unwrap().parse().unwrap());
    }

    /// Replaces the whole Secret, like a tool that is unaware of the rotation state.
    pub(crate) fn replace(&self, parts: Option<&Parts>) {
        let mut secret =
            json!({"metadata": {"name": NAME}, "data": {"other": ByteString(b"kept".into())}});
        if let Some(parts) = parts {
            let texts = [&parts.anchors, &parts.issuer_chain, &*parts.issuer_key];
            for (key, text) in KEYS.into_iter().zip(texts) {
                secret["data"][key] = json!(ByteString(text.clone()));
            }
        }
        self.server.put(SECRETS, secret);
    }

    /// Replaces the whole `ConfigMap`.
    pub(crate) fn publish(&self, anchors: &str) {
        let data = match anchors {
            "" => Value::Null,
            anchors => json!({"ca.crt": anchors, "other": "kept"}),
        };
        let metadata = json!({"name": NAME, "labels": {"app": "x"}});
        self.server
            .put(CONFIG_MAPS, json!({"metadata": metadata, "data": data}));
    }

    /// Replaces both objects with the empty ones of the chart, as `kubectl replace` does.
    pub(crate) fn empty_both(&self) {
        self.server
            .put(SECRETS, json!({"metadata": {"name": NAME}}));
        self.publish("");
    }

    pub(crate) fn delete_both(&self) {
        for kind in [SECRETS, CONFIG_MAPS] {
            assert!(self.server.delete(&format!("{kind}/{NAME}")));
        }
    }

    pub(crate) fn secret(&self) -> Value {
        self.server.get(&format!("{SECRETS}/{NAME}")).unwrap()
    }

    pub(crate) fn config_map(&self) -> Value {
        self.server.get(&format!("{CONFIG_MAPS}/{NAME}")).unwrap()
    }

    pub(crate) fn published(&self) -> String {
        let anchors = self.config_map()["data"]["ca.crt"].clone();
        anchors.as_str().unwrap_or_default().to_owned()
    }

    pub(crate) fn edit(&self, change: impl FnOnce(&mut Value)) {
        let mut secret = self.secret();
        change(&mut secret);
        // Drop null values, as a real API server does.
        let data = secret["data"].as_object_mut();
        data.unwrap().retain(|_, text| !text.is_null());
        self.server.put(SECRETS, secret);
    }

    pub(crate) fn annotate(&self, name: &str, value: &str) {
        self.edit(|secret| secret["metadata"]["annotations"] = json!({name: value}));
    }

    pub(crate) fn parts(&self) -> Parts {
        let data = &self.secret()["data"];
        let text = |key: &str| serde_json::from_value::<ByteString>(data[key].clone());
        let [anchors, issuer_chain, issuer_key] = KEYS.map(|key| text(key).unwrap().0);
        Parts {
            anchors,
            issuer_chain,
            issuer_key: issuer_key.into(),
        }
    }

    pub(crate) async fn open(&self) -> Result<Authority> {
        self.open_with(config()).await
    }

    pub(crate) async fn open_with(&self, config: CaConfig) -> Result<Authority> {
        let store = Store::Secret(Secret::new(self.client.clone(), namespaces()));
        Authority::open(store, config, Metrics::default()).await
    }

    /// Returns all write requests since the cluster was created.
    pub(crate) fn writes(&self) -> Vec<Request> {
        let mut writes = self.requests.lock().unwrap();
        let new = self.server.take_requests().into_iter();
        writes.extend(new.filter(|request| request.method != "GET"));
        writes.clone()
    }

    /// Returns the resource name of each write to a Secret or `ConfigMap`.
    pub(crate) fn written(&self) -> Vec<String> {
        let writes = self.writes();
        let paths = writes.iter().map(|request| &request.path);
        let kinds = paths.filter_map(|path| path.split('/').nth(5));
        let kinds = kinds.filter(|kind| kind.starts_with(['s', 'c']));
        kinds.map(str::to_owned).collect()
    }

    /// Returns the Events about objects in `namespace`.
    pub(crate) fn events(&self, namespace: &str) -> Vec<Value> {
        let mut writes = self.writes();
        writes.retain(|request| request.path.ends_with("/events"));
        let events = writes.into_iter().map(|request| request.body);
        let about = |event: &Value| event["regarding"]["namespace"] == namespace;
        events.filter(about).collect()
    }

    /// Returns the reasons of the Events in `dapr-system`, in order and separated by spaces.
    pub(crate) fn reasons(&self) -> String {
        let events = self.events("dapr-system").into_iter();
        let reasons = events.map(|event| event["reason"].as_str().unwrap().to_owned());
        reasons.collect::<Vec<_>>().join(" ")
    }
}
