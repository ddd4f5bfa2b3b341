//! The Secrets from which a sidecar gets its API token and its app token.
//!
//! daprd turns token authentication off if a token is empty (Dapr: `pkg/security`).

use trilby_sidecar::TOKEN_SECRETS;

/// A Secret that an annotation names as the source of a token.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TokenSecret {
    annotation: &'static str,
    /// Name of the Secret.
    pub name: Box<str>,
}

impl TokenSecret {
    /// Returns the token Secrets of a pod. `setting` returns the value of one of its annotations.
    pub fn named_by<'a>(setting: impl Fn(&'static str) -> Option<&'a str>) -> Vec<Self> {
        let named = TOKEN_SECRETS.into_iter().filter_map(|annotation| {
            let name = setting(annotation).filter(|name| !name.is_empty())?.into();
            Some(Self { annotation, name })
        });
        named.collect()
    }

    /// Returns the message for the case that the token is empty.
    pub fn empty_token_message(&self, namespace: &str) -> String {
        format!(
            "{}: the key \"token\" of Secret {namespace}/{} is empty, so calls would not be \
             authenticated; set a token, or remove the annotation and the Secret",
            self.annotation, self.name
        )
    }
}

/// Returns true if a token is empty. A blank token counts too, because no header can contain it.
pub(crate) fn is_empty_token(token: &[u8]) -> bool {
    token.trim_ascii().is_empty()
}
