//! Checks an admission request's object kind and caller. These checks run before the pod is fully
//! parsed (Dapr: `pkg/injector/service/handler.go`).

use trilby_model::quoted;
use trilby_sidecar::{
    Admission, Defaults, SidecarConfig, Skip, Warning, plan, shared::ComponentProfile,
};

use crate::{Callers, Request, UserInfo};

/// Decides how to respond to an admission request. `defaults` are the default annotations of the
/// pod's namespace, and `components` are the profiles of its Components.
pub fn admit(
    request: &Request<'_>,
    callers: &Callers,
    config: &SidecarConfig,
    defaults: &Defaults,
    components: &[ComponentProfile],
) -> Admission {
    if request.kind.kind != "Pod" {
        return Admission::skip(String::new(), Skip::NotAPod, Vec::new());
    }
    let user = &request.user_info;
    let authorize = || {
        callers
            .allows(user)
            .then_some(())
            .ok_or_else(|| unauthorized(user))
    };
    plan(
        request.object,
        &request.namespace,
        authorize,
        config,
        defaults,
        components,
    )
}

fn unauthorized(user: &UserInfo) -> Warning {
    Warning::new(format!(
        "no sidecar was injected: user {} is not allowed to request sidecar injection; create the \
         pod through a Deployment or another controller, or add the service account as \
         namespace:name to the Helm value dapr_sidecar_injector.allowedServiceAccounts",
        quoted(&user.username)
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trilby_sidecar::InjectionPlan;

    use super::*;

    /// Returns the injection plan for a Dapr-enabled object of the given kind. The request comes
    /// from a user in `group`.
    fn review(kind: &str, group: &str) -> InjectionPlan {
        let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": "cart"});
        let request = json!({"kind": {"kind": kind}, "namespace": "default",
            "userInfo": {"username": "someone", "groups": [group]},
            "object": {"metadata": {"annotations": annotations}, "spec": {}}})
        .to_string();
        let request = serde_json::from_str(&request).unwrap();
        let callers = Callers::new("", "").unwrap();
        let config = SidecarConfig::placeholder().unwrap();
        admit(&request, &callers, &config, &Defaults::default(), &[]).plan
    }

    #[test]
    fn injects_for_an_administrator() {
        let plan = review("Pod", "system:masters");
        assert!(matches!(plan, InjectionPlan::Inject(_)), "{plan:?}");
    }

    #[test]
    fn skips_other_kinds() {
        let plan = review("Job", "system:masters");
        assert!(matches!(plan, InjectionPlan::Skip(Skip::NotAPod, _)));
    }

    #[test]
    fn warns_an_unauthorized_caller() {
        let InjectionPlan::Skip(Skip::Unauthorized, warnings) = review("Pod", "system:nodes")
        else {
            unreachable!("nodes may not request a sidecar")
        };
        let warning = warnings[0].as_str();
        assert!(warning.contains("\"someone\"") && warning.contains("allowedServiceAccounts"));
    }
}
