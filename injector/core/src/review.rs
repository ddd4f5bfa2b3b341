//! Wire format of `AdmissionReview`. The same types serve `v1` and `v1beta1`.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use trilby_sidecar::{Denial, Injection, Warning, nullable};

/// Maximum total size of the warnings that the API server forwards to a client, in bytes
/// (Kubernetes: `endpoints/filters/warning.go`).
const MAX_WARNINGS_BYTES: usize = 4096;

/// An `AdmissionReview` as sent by the API server.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Review<'a> {
    /// API version of the review. It is copied into the response.
    #[serde(default, deserialize_with = "nullable")]
    pub api_version: String,
    /// Kind of the review. It is copied into the response.
    #[serde(default, deserialize_with = "nullable")]
    pub kind: String,
    /// The admission request.
    #[serde(borrow)]
    pub request: Request<'a>,
}

/// The `request` field of an `AdmissionReview`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Request<'a> {
    /// Unique ID of the request. It is copied into the response.
    #[serde(default, deserialize_with = "nullable")]
    pub uid: String,
    /// Kind of the object being admitted.
    #[serde(default, deserialize_with = "nullable")]
    pub kind: GroupVersionKind,
    /// Namespace of the object being admitted. The namespace may still be missing from the object's
    /// own metadata.
    #[serde(default, deserialize_with = "nullable")]
    pub namespace: String,
    /// The user who sent the request to the API server.
    #[serde(default, deserialize_with = "nullable")]
    pub user_info: UserInfo,
    /// The object being admitted, as unparsed JSON.
    #[serde(borrow)]
    pub object: Option<&'a RawValue>,
}

/// The type of the object being admitted. The injector ignores the group and version.
#[derive(Debug, Default, Deserialize)]
pub struct GroupVersionKind {
    /// Kind of the object, such as `Pod`.
    #[serde(default, deserialize_with = "nullable")]
    pub kind: String,
}

/// The user who sent a request to the API server.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct UserInfo {
    /// Name of the user. For a service account, it is `system:serviceaccount:<namespace>:<name>`.
    #[serde(default, deserialize_with = "nullable")]
    pub username: String,
    /// UID of the user or service account.
    #[serde(default, deserialize_with = "nullable")]
    pub uid: String,
    /// Groups that the user belongs to.
    #[serde(default, deserialize_with = "nullable")]
    pub groups: Vec<String>,
}

/// Error for a request body that is not a valid `AdmissionReview`.
#[derive(Debug, thiserror::Error)]
#[error("the body is not an AdmissionReview with a request")]
pub struct ReviewError(#[source] serde_json::Error);

/// An `AdmissionReview` response, ready to be serialized.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Response {
    #[serde(skip_serializing_if = "String::is_empty")]
    kind: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    api_version: String,
    #[serde(rename = "response")]
    body: Body,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Body {
    uid: String,
    allowed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<Status>,
    #[serde(skip_serializing_if = "Option::is_none")]
    patch: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    patch_type: Option<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Status {
    metadata: Empty,
    message: String,
}

/// An empty JSON object (`{}`). Go clients expect this value in the `metadata` field of a status.
#[derive(Debug, Serialize)]
struct Empty {}

// === impl Review ===

impl<'a> Review<'a> {
    /// Parses an HTTP request body as an `AdmissionReview`.
    ///
    /// # Errors
    /// Fails if the body is not JSON, or is not an `AdmissionReview` with a `request` field.
    pub fn read(body: &'a [u8]) -> Result<Self, ReviewError> {
        serde_json::from_slice(body).map_err(ReviewError)
    }

    /// Returns a response that admits the object unchanged.
    pub fn allow(self, warnings: &[Warning]) -> Response {
        self.respond(Body {
            warnings: texts(warnings),
            ..Body::allowed()
        })
    }

    /// Returns a response that rejects the object.
    pub fn deny(self, denial: &Denial) -> Response {
        self.respond(Body::denied(denial.to_string()))
    }

    /// Returns a response that admits the object and applies the patch. An empty patch is omitted.
    ///
    /// # Errors
    /// Fails if the patch cannot be serialized as JSON.
    pub fn patch(self, injection: &Injection) -> Result<Response, serde_json::Error> {
        if injection.patch.is_empty() {
            return Ok(self.allow(&injection.warnings));
        }
        let patch = serde_json::to_vec(&injection.patch)?;
        Ok(self.respond(Body {
            patch: Some(STANDARD.encode(patch)),
            patch_type: Some("JSONPatch"),
            warnings: texts(&injection.warnings),
            ..Body::allowed()
        }))
    }

    fn respond(self, body: Body) -> Response {
        let body = Body {
            uid: self.request.uid,
            ..body
        };
        Response {
            kind: self.kind,
            api_version: self.api_version,
            body,
        }
    }
}

/// Returns the texts of the warnings, in order. Omits trailing warnings as needed to keep the total
/// size within [`MAX_WARNINGS_BYTES`].
fn texts(warnings: &[Warning]) -> Vec<String> {
    let mut bytes = 0;
    let texts = warnings.iter().map(ToString::to_string);
    let fitting = texts.take_while(|text| {
        bytes += text.len();
        bytes <= MAX_WARNINGS_BYTES
    });
    fitting.collect()
}

// === impl Response ===

impl Response {
    /// Returns a rejection for a request body that could not be parsed. The UID, kind and API
    /// version are unknown, so the response leaves them empty.
    pub fn unreadable(error: &ReviewError) -> Self {
        let message = format!("{error}: {}", error.0);
        Self {
            kind: String::new(),
            api_version: String::new(),
            body: Body::denied(message),
        }
    }
}

// === impl Body ===

impl Body {
    const fn allowed() -> Self {
        Self {
            uid: String::new(),
            allowed: true,
            status: None,
            patch: None,
            patch_type: None,
            warnings: Vec::new(),
        }
    }

    fn denied(message: String) -> Self {
        let status = Some(Status {
            metadata: Empty {},
            message,
        });
        Self {
            allowed: false,
            status,
            ..Self::allowed()
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    const REVIEW: &str = r#"{"kind":"AdmissionReview","apiVersion":"admission.k8s.io/v1beta1",
        "request":{"uid":"u1","object":null,"userInfo":null,"operation":"CREATE"}}"#;

    #[test]
    fn echoes_version_and_uid() {
        let review = Review::read(REVIEW.as_bytes()).unwrap();
        let response = serde_json::to_value(review.allow(&[])).unwrap();
        let expected = json!({"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1beta1",
            "response": {"uid": "u1", "allowed": true}});
        assert_eq!(response, expected);
    }

    #[test]
    fn limits_the_total_size_of_warnings() {
        let warnings: Vec<_> = (0..5_000)
            .map(|number| Warning::new(format!("dapr.io/{number} is unknown")))
            .collect();
        let review = Review::read(REVIEW.as_bytes()).unwrap();
        let response = serde_json::to_string(&review.allow(&warnings)).unwrap();
        assert!(response.contains("dapr.io/0") && response.len() < 2 * MAX_WARNINGS_BYTES);
    }

    #[rstest]
    #[case("")]
    #[case("{")]
    #[case("[]")]
    #[case(r#"{"kind":"AdmissionReview"}"#)]
    #[case(r#"{"request":null}"#)]
    fn rejects_a_body_that_is_not_a_review(#[case] body: &str) {
        let error = Review::read(body.as_bytes()).unwrap_err();
        let response = serde_json::to_value(Response::unreadable(&error)).unwrap();
        assert_eq!(response["response"]["allowed"], json!(false));
        assert_eq!(response["response"]["uid"], json!(""));
        assert!(response.get("kind").is_none());
        assert!(
            response["response"]["status"]["message"]
                .as_str()
                .unwrap()
                .contains("AdmissionReview")
        );
    }
}
