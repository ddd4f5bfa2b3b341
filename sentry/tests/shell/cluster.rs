//! What sentry reads and writes: an API server in memory, or files.

use std::sync::Mutex;

use anyhow::Result;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::ByteString;
use kube::Client;
use serde_json::{Value, json};
use tempfile::TempDir;
use trilby_config::GoDuration;
use trilby_faults::{ApiServer, Request};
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

/// The three keys of a bundle.
pub(crate) const KEYS: [&str; 3] = ["ca.crt", "issuer.crt", "issuer.key"];

pub(crate) fn config() -> CaConfig {
    CaConfig {
        names: names(str::to_owned),
        profile: profile("dapr-system"),
        rotates_by_age: true,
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

/// An authority that was made so many days ago, for a year.
pub(crate) fn supplied(days: i64) -> Parts {
    let made = Timestamp::now() - SignedDuration::from_hours(24 * days);
    let parts = profile("dapr-system").generate(made, &SystemRandom);
    parts.unwrap()
}

/// The roots that are in use.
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

/// A Secret, a `ConfigMap`, and whatever a test puts beside them.
pub(crate) struct Cluster {
    pub(crate) server: ApiServer,
    /// One connection for all.
    pub(crate) client: Client,
    requests: Mutex<Vec<Request>>,
}

impl Cluster {
    /// With the objects as the chart makes them, and this bundle in the Secret, if any.
    pub(crate) fn new(parts: Option<&Parts>) -> Self {
        let server = ApiServer::new();
        let cluster = Self {
            client: server.client(),
            server,
            requests: Mutex::default(),
        };
        cluster.replace(parts);
        cluster.publish("");
        cluster
    }

    /// Writes the Secret as a whole, as tools do that know nothing of rotations.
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

    /// Writes the `ConfigMap` as a whole.
    pub(crate) fn publish(&self, anchors: &str) {
        let data = match anchors {
            "" => Value::Null,
            anchors => json!({"ca.crt": anchors, "other": "kept"}),
        };
        let metadata = json!({"name": NAME, "labels": {"app": "x"}});
        self.server
            .put(CONFIG_MAPS, json!({"metadata": metadata, "data": data}));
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
        // As an API server has it.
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

    /// What was asked that changes something, from the start.
    pub(crate) fn writes(&self) -> Vec<Request> {
        let mut writes = self.requests.lock().unwrap();
        let new = self.server.take_requests().into_iter();
        writes.extend(new.filter(|request| request.method != "GET"));
        writes.clone()
    }

    /// Kinds of the objects that were written, without Events.
    pub(crate) fn written(&self) -> Vec<String> {
        let writes = self.writes();
        let paths = writes.iter().map(|request| &request.path);
        let kinds = paths.filter_map(|path| path.split('/').nth(5));
        let kinds = kinds.filter(|kind| kind.starts_with(['s', 'c']));
        kinds.map(str::to_owned).collect()
    }

    /// The Events about objects of this namespace.
    pub(crate) fn events(&self, namespace: &str) -> Vec<Value> {
        let mut writes = self.writes();
        writes.retain(|request| request.path.ends_with("/events"));
        let events = writes.into_iter().map(|request| request.body);
        let about = |event: &Value| event["regarding"]["namespace"] == namespace;
        events.filter(about).collect()
    }

    /// One after the other.
    pub(crate) fn reasons(&self) -> String {
        let events = self.events("dapr-system").into_iter();
        let reasons = events.map(|event| event["reason"].as_str().unwrap().to_owned());
        reasons.collect::<Vec<_>>().join(" ")
    }
}
