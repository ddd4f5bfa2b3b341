//! Maps the claims of a verified OIDC ID token to a Kubernetes user.

use serde_json::Value;

/// Prefix of the names that Kubernetes reserves, such as `system:masters`.
const RESERVED: &str = "system:";

/// The mapping from claims to a username and groups. The fields correspond to the `--oidc-*` flags
/// of the Kubernetes API server.
#[derive(Clone, Debug)]
pub struct ClaimRules {
    /// Name of the claim that holds the username, such as `email` or `sub`.
    pub username_claim: String,
    /// Name of the optional claim that holds one group or a list of groups.
    pub groups_claim: String,
    /// Prefix that is added to the username and to each group name.
    pub prefix: String,
}

// === impl ClaimRules ===

impl ClaimRules {
    /// Returns the username and the groups in `claims`. Empty and reserved group names are omitted.
    /// The caller must have verified the ID token.
    ///
    /// # Errors
    /// Fails if the username is missing, empty or reserved. If the username claim is `email`, also
    /// fails if the `email_verified` claim is present and not `true`.
    pub fn user(&self, claims: &Value) -> Result<(String, Vec<String>), String> {
        let invalid =
            |claim: &str| format!("the {claim} claim of the ID token is missing or invalid");
        let verified = claims.get("email_verified");
        if self.username_claim == "email" && verified.is_some_and(|verified| *verified != true) {
            return Err(invalid("email_verified"));
        }
        let name = claims[&self.username_claim].as_str();
        let name = name.and_then(|name| self.name(name));
        let name = name.ok_or_else(|| invalid(&self.username_claim))?;
        let groups = strings(&claims[&self.groups_claim]).filter_map(|group| self.name(group));
        Ok((name, groups.collect()))
    }

    /// Returns `claimed` with the configured prefix. Returns `None` if `claimed` is empty or the
    /// prefixed name is reserved.
    fn name(&self, claimed: &str) -> Option<String> {
        let name = format!("{}{claimed}", self.prefix);
        (!claimed.is_empty() && !name.starts_with(RESERVED)).then_some(name)
    }
}

/// Returns the strings in a claim that is either one string or a list.
fn strings(claim: &Value) -> impl Iterator<Item = &str> {
    let list = claim.as_array().into_iter().flatten();
    list.chain([claim]).filter_map(Value::as_str)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn user(prefix: &str, claim: &str, value: Value) -> Result<(String, Vec<String>), String> {
        let rules = ClaimRules {
            username_claim: "email".into(),
            groups_claim: "groups".into(),
            prefix: prefix.into(),
        };
        let mut claims = json!({"email": "a@b"});
        claims[claim] = value;
        rules.user(&claims)
    }

    #[rstest]
    #[case("oidc:", json!("web"))]
    #[case("", json!(["system:masters", "web", "", 1]))]
    fn adds_prefix_and_omits_reserved_groups(#[case] prefix: &str, #[case] groups: Value) {
        let expected = (format!("{prefix}a@b"), vec![format!("{prefix}web")]);
        assert_eq!(user(prefix, "groups", groups), Ok(expected));
    }

    #[rstest]
    #[case("email_verified", json!(false))]
    #[case("email_verified", json!("false"))]
    #[case("email", json!(""))]
    #[case("email", json!("system:kube-scheduler"))]
    fn error_names_the_invalid_claim(#[case] claim: &str, #[case] value: Value) {
        let error = user("", claim, value).unwrap_err();
        assert!(error.contains(&format!(" {claim} ")), "{error}");
    }
}
