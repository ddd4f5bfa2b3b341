//! A test cluster that is healthy until a test modifies it.

use std::collections::{BTreeMap, BTreeSet};

use rcgen::{CertificateParams, KeyPair, SignatureAlgorithm, date_time_ymd};
use serde_json::{Value, json};
use trilby_check_core::{FactSource, Facts, Report, check};

const NOW: &str = "2026-06-01T00:00:00Z";

/// Objects keyed by kind, namespace and name, such as `Pod shop/checkout`.
pub(crate) struct Cluster(BTreeMap<String, Value>);

/// Returns a PEM root certificate with the given key algorithm. The certificate is valid from 2025
/// until the given date.
pub(crate) fn root(
    (year, month, day): (i32, u8, u8),
    algorithm: &'static SignatureAlgorithm,
) -> String {
    let mut params = CertificateParams::default();
    params.not_before = date_time_ymd(2025, 1, 1);
    params.not_after = date_time_ymd(year, month, day);
    let key = KeyPair::generate_for(algorithm).unwrap();
    params.self_signed(&key).unwrap().pem()
}

/// Returns the reason names of the findings in a report.
pub(crate) fn names(report: &Report) -> BTreeSet<&'static str> {
    let findings = report.findings.iter();
    findings.map(|finding| finding.reason.name()).collect()
}

fn name(object: &Value) -> String {
    let text = |field: &str| object["metadata"][field].as_str();
    let namespace = text("namespace").map_or_else(String::new, |namespace| format!("{namespace}/"));
    format!(
        "{} {namespace}{}",
        object["kind"].as_str().unwrap(),
        text("name").unwrap()
    )
}

// === impl Cluster ===

impl Cluster {
    pub(crate) fn healthy() -> Self {
        Self::with_roots(&root((2036, 1, 1), &rcgen::PKCS_ECDSA_P256_SHA256))
    }

    /// Returns the healthy cluster with the given root certificates.
    pub(crate) fn with_roots(pem: &str) -> Self {
        use base64::{Engine, engine::general_purpose::STANDARD};
        let text = include_str!("sound.yaml").replace("@ROOTS@", &pem.replace(['\r', '\n'], "\\n"));
        let text = text.replace("@BUNDLE@", &STANDARD.encode(pem));
        let objects: Vec<Value> = trilby_config::yaml::documents(&text).unwrap();
        Self(
            objects
                .into_iter()
                .map(|object| (name(&object), object))
                .collect(),
        )
    }

    /// Adds the objects of a manifest. Their sidecars trust the cluster's root certificates.
    pub(crate) fn add(&mut self, manifest: &str) {
        let roots = &self.0["ConfigMap dapr-system/dapr-trust-bundle"]["data"]["ca.crt"];
        let text = manifest.replace("\"@ROOTS@\"", &roots.to_string());
        for object in trilby_config::yaml::documents::<Value>(&text).unwrap() {
            self.0.insert(name(&object), object);
        }
    }

    pub(crate) fn get(&self, at: &str) -> Value {
        self.0[at].clone()
    }

    /// Patches an object, or creates the object if it does not exist. A `null` patch deletes the
    /// object.
    pub(crate) fn patch(&mut self, at: &str, patch: &Value) {
        if patch.is_null() {
            self.0.remove(at).unwrap();
            return;
        }
        let (kind, rest) = at.split_once(' ').unwrap();
        let (namespace, name) = rest.split_once('/').unzip();
        let metadata = json!({"name": name.unwrap_or(rest), "namespace": namespace});
        let new_object = || json!({"kind": kind, "metadata": metadata});
        json_patch::merge(
            self.0.entry(at.to_owned()).or_insert_with(new_object),
            patch,
        );
    }

    pub(crate) fn edit(&mut self, at: &str, edit: impl FnOnce(&mut Value)) {
        edit(self.0.get_mut(at).unwrap());
    }

    /// Returns the facts that a user with full read access would get from the API server.
    pub(crate) fn facts(&self) -> Facts {
        let mut facts = Facts::new(NOW.parse().unwrap());
        facts.set_kubernetes("1", "34");
        for source in FactSource::all() {
            let kind = source.resource_type().kind;
            for object in self.0.values().filter(|object| object["kind"] == kind) {
                facts.apply(source, object.clone());
            }
            facts.complete(source);
        }
        facts
    }

    pub(crate) fn report(&self) -> Report {
        check("c", &self.facts(), &[])
    }

    /// Runs the checks and returns the names of the reported reasons.
    pub(crate) fn names(&self) -> BTreeSet<&'static str> {
        names(&self.report())
    }
}
