//! Who somebody is to Kubernetes, by the claims of an ID token (OIDC Core 1.0, section 3.1.3.7).

use jiff::Timestamp;
use serde_json::Value;

/// Kubernetes keeps names that begin so for itself, such as `system:masters`.
const RESERVED: &str = "system:";

/// Which tokens are accepted and what their claims mean, as the API server's flags `--oidc-*` say it.
#[derive(Clone, Debug)]
pub struct ClaimRules {
    /// The URL in the claim `iss`.
    pub issuer: String,
    /// What the console is registered as there.
    pub client_id: String,
    /// Such as `email` or `sub`.
    pub username_claim: String,
    /// A claim with one group or a list of them; tokens need not have it.
    pub groups_claim: String,
    /// Stands before the name of the user and of each group.
    pub prefix: String,
}

// === impl ClaimRules ===

impl ClaimRules {
    /// The name and the groups in a token that is known to be genuine.
    ///
    /// # Errors
    /// Names the claim that is missing or wrong.
    pub fn user(
        &self,
        claims: &Value,
        nonce: &str,
        now: Timestamp,
    ) -> Result<(String, Vec<String>), String> {
        let refusal =
            |claim: &str| format!("the claim {claim} of the ID token is missing or not valid");
        if let Some(claim) = self.invalid_claim(claims, nonce, now) {
            return Err(refusal(claim));
        }
        let name = claims[&self.username_claim]
            .as_str()
            .and_then(|it| self.name(it));
        let name = name.ok_or_else(|| refusal(&self.username_claim))?;
        let groups = texts(&claims[&self.groups_claim]).filter_map(|it| self.name(it));
        Ok((name, groups.collect()))
    }

    fn invalid_claim(&self, claims: &Value, nonce: &str, now: Timestamp) -> Option<&'static str> {
        let is_absent_or =
            |claim: &str, value: Value| claims.get(claim).is_none_or(|it| *it == value);
        let checks = [
            ("iss", claims["iss"] == self.issuer),
            ("aud", texts(&claims["aud"]).any(|it| it == self.client_id)),
            ("azp", is_absent_or("azp", self.client_id.clone().into())),
            ("exp", claims["exp"].as_i64() > Some(now.as_second())),
            ("nonce", claims["nonce"] == nonce),
            (
                "email_verified",
                self.username_claim != "email" || is_absent_or("email_verified", true.into()),
            ),
        ];
        checks.into_iter().find(|it| !it.1).map(|it| it.0)
    }

    fn name(&self, claimed: &str) -> Option<String> {
        let name = format!("{}{claimed}", self.prefix);
        (!claimed.is_empty() && !name.starts_with(RESERVED)).then_some(name)
    }
}

/// Those of a claim that is one text or a list.
fn texts(claim: &Value) -> impl Iterator<Item = &str> {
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
            issuer: "https://id.example".into(),
            client_id: "console".into(),
            username_claim: "email".into(),
            groups_claim: "groups".into(),
            prefix: prefix.into(),
        };
        let mut claims = json!({"iss": rules.issuer, "aud": ["console"], "exp": 1, "nonce": "n", "email": "a@b"});
        claims[claim] = value;
        rules.user(&claims, "n", Timestamp::UNIX_EPOCH)
    }

    #[rstest]
    #[case("oidc:", json!("web"))]
    #[case("", json!(["system:masters", "web", "", 1]))]
    fn names_have_the_prefix_and_are_none_of_the_system(
        #[case] prefix: &str,
        #[case] groups: Value,
    ) {
        let expected = (format!("{prefix}a@b"), vec![format!("{prefix}web")]);
        assert_eq!(user(prefix, "groups", groups), Ok(expected));
    }

    #[rstest]
    #[case("iss", json!("https://other.example"))]
    #[case("aud", json!("other"))]
    #[case("azp", json!("other"))]
    #[case("exp", json!(0))]
    #[case("exp", json!(null))]
    #[case("nonce", json!("other"))]
    #[case("email_verified", json!("false"))]
    #[case("email", json!(""))]
    #[case("email", json!("system:kube-scheduler"))]
    fn a_wrong_claim_is_named(#[case] claim: &str, #[case] value: Value) {
        let refusal = user("", claim, value).unwrap_err();
        assert!(refusal.contains(&format!(" {claim} ")), "{refusal}");
    }
}
