//! The X.509 extension that lists the container images of a workload.

use serde::Serialize;

use crate::x509::extension;

/// OID of Dapr's container image extension (Dapr: `pkg/sentry/server/ca`).
pub const OID: &[u64] = &[1, 3, 6, 1, 4, 1, 57683, 100, 1];

/// The image of one container in the workload's pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Image {
    role: &'static str,
    #[serde(rename = "containerName")]
    container: String,
    #[serde(rename = "image")]
    reference: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    digest: String,
}

// === impl Image ===

impl Image {
    /// Creates the entry for a container. `image` comes from the pod's spec. `image_id` comes from
    /// the pod's status and is empty until the container has started.
    pub fn new(container: &str, image: &str, image_id: &str) -> Self {
        Self {
            role: if container == "daprd" { "daprd" } else { "app" },
            container: container.to_owned(),
            reference: image.to_owned(),
            digest: digest(image_id).to_owned(),
        }
    }
}

/// Extracts the digest from an image ID. Container runtimes report either `repository@sha256:..` or
/// only `sha256:..`.
fn digest(image_id: &str) -> &str {
    match image_id.rsplit_once('@') {
        Some((_, digest)) => digest,
        None if image_id.starts_with("sha256:") => image_id,
        None => "",
    }
}

/// Encodes the container image extension. Returns `None` if `images` is empty.
pub(crate) fn extension(images: &[Image]) -> Option<Vec<u8>> {
    let json = serde_json::to_string(images).ok()?;
    (!images.is_empty()).then(|| extension::octets(OID, escape(&json).as_bytes()))
}

/// Escapes `<`, `>` and `&` as Go's JSON encoder does. A plain replacement is safe, because JSON
/// only allows these characters inside strings.
fn escape(json: &str) -> String {
    let json = json.replace('<', "\\u003c").replace('>', "\\u003e");
    json.replace('&', "\\u0026")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serializes_keys_in_the_order_that_clients_expect() {
        let daprd = Image::new("daprd", "daprio/daprd:1.18.2", "x@sha256:1");
        let json = escape(&serde_json::to_string(&[daprd, Image::new("app", "a&b", "")]).unwrap());
        let expected = r#"[{"role":"daprd","containerName":"daprd","image":"daprio/daprd:1.18.2","digest":"sha256:1"},{"role":"app","containerName":"app","image":"a\u0026b"}]"#;
        assert_eq!(json, expected);
        let ids = ["c.io/a@sha256:1", "sha256:1", "a@b@sha256:1", "c://1", ""];
        let digests = ["sha256:1", "sha256:1", "sha256:1", "", ""];
        assert_eq!(ids.map(digest), digests);
    }
}
