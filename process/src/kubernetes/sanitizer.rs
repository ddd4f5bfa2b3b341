//! JSON that the API server accepts from a tenant, made readable for our libraries.
//!
//! One unreadable object fails the list or the watch of its kind, for all namespaces.

use inbound::JsonScanner;

/// `serde_json` reads 127 levels, the API server 10,000. Objects and arrays at this one become empty.
const MAX_DEPTH: usize = 100;
/// Ends of fields with a time after the last that `jiff` has, which is on 9999-12-30. It becomes ten days earlier.
/// Not a list of Kubernetes' fields, for one that is missing from it would stop a watch.
const TOO_LATE: [&[u8; 16]; 3] = [
    br#"time":"9999-12-3"#,
    br#"Time":"9999-12-3"#,
    br#"tamp":"9999-12-3"#,
];

/// Rewrites one body of compact JSON, in parts of any size.
#[derive(Debug, Default)]
pub struct Sanitizer {
    depth: usize,
    scanner: JsonScanner,
    /// The last 16 bytes.
    last: u128,
}

impl Sanitizer {
    /// What becomes of the next bytes.
    pub fn sanitize(&mut self, mut json: Vec<u8>) -> Vec<u8> {
        json.retain_mut(|byte| {
            self.last = self.last << 8 | u128::from(*byte);
            if *byte == b'3' && TOO_LATE.contains(&&self.last.to_be_bytes()) {
                *byte = b'2';
            }
            self.depth_of(*byte) < MAX_DEPTH
        });
        json
    }

    /// How many objects and arrays are around the next byte.
    fn depth_of(&mut self, byte: u8) -> usize {
        let before = self.depth;
        match self.scanner.outside_strings(byte) {
            Some(b'{' | b'[') => self.depth += 1,
            Some(b'}' | b']') => self.depth = before.saturating_sub(1),
            _ => {}
        }
        before.min(self.depth)
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Pod;
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;

    #[rstest]
    #[case::deep(json!({"fieldsV1": (0..100).fold(json!("]"), |it, _| json!({"a": [it]}))}))]
    #[case::late(json!({"time": "9999-12-31T23:59:59Z"}))]
    fn a_pod_becomes_readable(#[case] entry: Value, #[values(1, 4096)] part: usize) {
        let name = format!(r#"\"{}"time":"9999-12-31\"#, "{".repeat(200));
        let pod = json!({"metadata": {"managedFields": [entry], "name": name}}).to_string();
        assert!(serde_json::from_str::<Pod>(&pod).is_err());
        let (mut sanitizer, parts) = (Sanitizer::default(), pod.as_bytes().chunks(part));
        let pod: Vec<_> = parts.flat_map(|it| sanitizer.sanitize(it.into())).collect();
        let pod: Pod = serde_json::from_slice(&pod).unwrap();
        assert_eq!(pod.metadata.name, Some(name));
    }
}
