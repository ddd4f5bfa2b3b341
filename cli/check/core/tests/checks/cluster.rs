//! A cluster in which all is well, until something is changed.

use std::collections::{BTreeMap, BTreeSet};

use rcgen::{CertificateParams, KeyPair, SignatureAlgorithm, date_time_ymd};
use serde_json::{Value, json};
use trilby_check_core::{Facts, Report, Source, check};

const NOW: &str = "2026-06-01T00:00:00Z";

/// Objects by kind, namespace and name, as in `Pod shop/checkout`.
pub(crate) struct Cluster(BTreeMap<String, Value>);

/// A root certificate that begins with 2026, by the day on which it ends and its key.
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

/// What a report says, by name.
pub(crate) fn names(report: &Report) -> BTreeSet<&'static str> {
    let findings = report.findings.iter();
    findings.map(|it| it.reason.name()).collect()
}

fn name(object: &Value) -> String {
    let text = |field: &str| object["metadata"][field].as_str();
    let namespace = text("namespace").map_or_else(String::new, |it| format!("{it}/"));
    format!(
        "{} {namespace}{}",
        object["kind"].as_str().unwrap(),
        text("name").unwrap()
    )
}

// === impl Cluster ===

impl Cluster {
    pub(crate) fn sound() -> Self {
        Self::with_roots(&root((2036, 1, 1), &rcgen::PKCS_ECDSA_P256_SHA256))
    }

    /// The same with other roots.
    pub(crate) fn with_roots(pem: &str) -> Self {
        use base64::{Engine, engine::general_purpose::STANDARD};
        let text = include_str!("sound.yaml").replace("@ROOTS@", &pem.replace(['\r', '\n'], "\\n"));
        let text = text.replace("@BUNDLE@", &STANDARD.encode(pem));
        let objects: Vec<Value> = trilby_config::yaml::documents(&text).unwrap();
        Self(objects.into_iter().map(|it| (name(&it), it)).collect())
    }

    pub(crate) fn get(&self, at: &str) -> Value {
        self.0[at].clone()
    }

    /// Changes an object, or makes it; `null` deletes it.
    pub(crate) fn patch(&mut self, at: &str, patch: &Value) {
        if patch.is_null() {
            self.0.remove(at).unwrap();
            return;
        }
        let (kind, rest) = at.split_once(' ').unwrap();
        let (namespace, name) = rest.split_once('/').unzip();
        let metadata = json!({"name": name.unwrap_or(rest), "namespace": namespace});
        let made = || json!({"kind": kind, "metadata": metadata});
        json_patch::merge(self.0.entry(at.to_owned()).or_insert_with(made), patch);
    }

    pub(crate) fn edit(&mut self, at: &str, edit: impl FnOnce(&mut Value)) {
        edit(self.0.get_mut(at).unwrap());
    }

    /// As they are read of an API server by somebody who may read everything.
    pub(crate) fn facts(&self) -> Facts {
        let mut facts = Facts::new(NOW.parse().unwrap());
        facts.set_kubernetes("1", "34");
        for source in Source::all() {
            let kind = source.resource_type().kind;
            for object in self.0.values().filter(|it| it["kind"] == kind) {
                facts.apply(source, object.clone());
            }
            facts.complete(source);
        }
        facts
    }

    pub(crate) fn report(&self) -> Report {
        check("c", &self.facts(), &[])
    }

    /// What is found.
    pub(crate) fn names(&self) -> BTreeSet<&'static str> {
        names(&self.report())
    }
}
