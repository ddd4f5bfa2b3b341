//! Loads the Dapr Configuration from a file or from Kubernetes. The Configuration is read only at
//! startup, so changes require a restart.

use anyhow::{Context as _, Result};
use kube::{Api, Client};
use trilby_crds::configuration::{Configuration, ConfigurationSpec, Mtls, TokenValidator};
use trilby_files::yaml::{self, Node};

/// Reads sentry's settings from the first document of a Configuration file. An empty file yields the
/// defaults. Environment variables are expanded before parsing, as daprd does for the same file.
///
/// # Errors
/// Fails if the file cannot be read or is not a valid Configuration.
pub fn from_file(path: &str) -> Result<Configuration> {
    let text = trilby_files::read(path);
    let text = text.with_context(|| format!("failed to read the Configuration file {path}"))?;
    let text = expand(&text, |name| std::env::var(name).unwrap_or_default());
    parse(&text).with_context(|| format!("failed to parse the Configuration file {path}"))
}

fn parse(text: &str) -> Result<Configuration, yaml::Error> {
    let Some(document) = yaml::settings(text).next().transpose()? else {
        return Ok(Configuration::default());
    };
    let spec = ConfigurationSpec {
        mtls: document.get("spec.mtls")?.map(mtls).transpose()?,
        ..ConfigurationSpec::default()
    };
    Ok(Configuration {
        spec: Some(spec),
        ..Configuration::default()
    })
}

/// Reads the fields that sentry uses. The other fields are for daprd, which validates them.
fn mtls(mtls: &Node) -> Result<Mtls, yaml::Error> {
    let validators = |list: &Node| list.items()?.iter().map(validator).collect();
    Ok(Mtls {
        workload_cert_ttl: text_of(mtls, "workloadCertTTL")?,
        allowed_clock_skew: text_of(mtls, "allowedClockSkew")?,
        token_validators: mtls.get("tokenValidators")?.map(validators).transpose()?,
        ..Mtls::default()
    })
}

fn validator(validator: &Node) -> Result<TokenValidator, yaml::Error> {
    let options = |options: &Node| {
        let set = options.entries()?.iter().filter(|entry| !entry.is_empty());
        Ok(set.map(|entry| (entry.key(), entry.to_json())).collect())
    };
    Ok(TokenValidator {
        name: text_of(validator, "name")?,
        options: validator.get("options")?.map(options).transpose()?,
    })
}

fn text_of(mapping: &Node, key: &str) -> Result<Option<String>, yaml::Error> {
    let value = mapping.get(key)?.map(Node::text).transpose()?;
    Ok(value.map(str::to_owned))
}

/// Reads a Configuration from the API server.
///
/// # Errors
/// Fails if the Configuration does not exist or the request fails.
pub async fn from_cluster(client: Client, namespace: &str, name: &str) -> Result<Configuration> {
    let found = Api::namespaced(client, namespace).get(name).await;
    found.with_context(|| format!("failed to get Configuration {namespace}/{name}"))
}

/// Replaces `$NAME` and `${NAME}` with the result of `lookup`. Other dollar signs are left
/// unchanged.
fn expand(text: &str, lookup: impl Fn(&str) -> String) -> String {
    let mut parts = text.split('$');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |expanded, part| match variable(part) {
        Some((name, rest)) => expanded + &lookup(name) + rest,
        None => expanded + "$" + part,
    })
}

/// Splits the text after a dollar sign into a variable name and the remainder.
fn variable(text: &str) -> Option<(&str, &str)> {
    if let Some(braced) = text.strip_prefix('{') {
        return braced.split_once('}').filter(|(name, _)| !name.is_empty());
    }
    let is_part = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let end = text.find(|c| !is_part(c)).unwrap_or(text.len());
    (end > 0).then(|| text.split_at(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expands_variables() {
        let expanded = expand("a: $A\nb: ${B}x\nc: 5$ $\nd: ${\n", str::to_lowercase);
        assert_eq!(expanded, "a: a\nb: bx\nc: 5$ $\nd: ${\n");
    }

    #[test]
    fn accepts_empty_file_and_rejects_missing_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap().to_owned();
        assert_eq!(from_file(&path).unwrap(), Configuration::default());
        std::fs::write(&path, "spec:\n  mtls:\n    workloadCertTTL: 10s\n").unwrap();
        let mtls = from_file(&path).unwrap().spec.unwrap().mtls.unwrap();
        assert_eq!(mtls.workload_cert_ttl.as_deref(), Some("10s"));
        drop(file);
        let error = from_file(&path).unwrap_err().to_string();
        assert!(
            error.starts_with("failed to read the Configuration file "),
            "{error}"
        );
    }

    #[rstest::rstest]
    #[case::merge_key(b"spec:\n  mtls:\n    <<: {workloadCertTTL: 2h}")]
    #[case::bom(b"\xef\xbb\xbf---\nspec: {mtls: {workloadCertTTL: 2h}}")]
    #[case::latin1_comment(b"# \xe4\nspec: {mtls: {workloadCertTTL: 2h}}")]
    #[case::yes(b"spec: {mtls: {enabled: yes, workloadCertTTL: 2h, tokenValidators: }}")]
    #[case::number(b"spec: {mtls: {workloadCertTTL: 2h}, tracing: {samplingRate: 0.5}}")]
    fn reads_files_as_daprd_does(#[case] bytes: &[u8]) {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        let configuration = from_file(file.path().to_str().unwrap()).unwrap();
        let mtls = configuration.spec.unwrap().mtls.unwrap();
        assert_eq!(mtls.workload_cert_ttl.as_deref(), Some("2h"));
    }

    #[test]
    fn reads_validators_without_their_empty_options() {
        let text = "spec:\n  mtls:\n    tokenValidators:\n    - name: jwks\n      options:\n        \
                    source: /keys\n        caCertificate:\n";
        let mtls = parse(text).unwrap().spec.unwrap().mtls.unwrap();
        let expected = serde_json::json!([{"name": "jwks", "options": {"source": "/keys"}}]);
        assert_eq!(serde_json::json!(mtls.token_validators), expected);
    }

    #[test]
    fn error_names_line_and_field() {
        let error = parse("spec:\n  mtls:\n    tokenValidators: jwks\n").unwrap_err();
        assert_eq!(
            error.to_string(),
            "line 3: tokenValidators: expected a list"
        );
    }
}
