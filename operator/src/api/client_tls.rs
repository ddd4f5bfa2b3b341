//! Checks the TLS material of an `HTTPEndpoint`.
//!
//! If daprd cannot load the material of one endpoint, it panics or opens no channel to its own app
//! (Dapr: `pkg/runtime/channels/channels.go`).

use k8s_openapi::ByteString;
use rustls::{
    InconsistentKeys,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    sign::CertifiedKey,
};
use serde_json::Value;

/// Returns the reason why daprd could not load an endpoint whose Secrets are resolved.
pub(super) fn fault(endpoint: &[u8]) -> Option<&'static str> {
    let endpoint: Value = serde_json::from_slice(endpoint).ok()?;
    let material = |field: &str| pem(&endpoint["spec"]["clientTLS"][field]);
    if material("rootCA").is_some_and(|pem| CertificateDer::from_pem_slice(&pem).is_err()) {
        return Some("clientTLS.rootCA has no PEM certificate");
    }
    let Ok(key) = PrivateKeyDer::from_pem_slice(&material("privateKey")?) else {
        return Some("clientTLS.privateKey has no PEM key");
    };
    let Ok(certificate) = CertificateDer::from_pem_slice(&material("certificate")?) else {
        return Some("clientTLS.certificate has no PEM certificate");
    };
    // Other errors can come from algorithms that only Go supports.
    let pair = CertifiedKey::from_der(vec![certificate], key, &aws_lc_rs::default_provider());
    let is_mismatch = pair.err() == Some(InconsistentKeys::KeyMismatch.into());
    is_mismatch.then_some("clientTLS.privateKey does not belong to clientTLS.certificate")
}

/// Returns the content of a field, or `None` if the field is not set. A key that its Secret lacks has
/// empty content.
fn pem(field: &Value) -> Option<Vec<u8>> {
    let value = &field["value"];
    let secret = field["secretKeyRef"]["name"].as_str();
    if secret.is_none_or(str::is_empty) {
        return value
            .as_str()
            .filter(|text| !text.is_empty())
            .map(Vec::from);
    }
    let decoded = serde_json::from_value(value.clone());
    Some(decoded.map_or_else(|_| Vec::new(), |ByteString(bytes)| bytes))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn key_must_belong_to_the_certificate() {
        let [own, other] = [(); 2].map(|()| rcgen::generate_simple_self_signed([]).unwrap());
        let fault_with = |key: &rcgen::KeyPair| {
            let tls = json!({"certificate": {"value": own.cert.pem()},
                "privateKey": {"value": key.serialize_pem()}});
            fault(json!({"spec": {"clientTLS": tls}}).to_string().as_bytes())
        };
        assert_eq!(fault_with(&own.signing_key), None);
        assert!(fault_with(&other.signing_key).unwrap().contains("belong"));
    }
}
