//! The checks of a review that come before the pod is read (Dapr:
//! `pkg/injector/service/handler.go`).

use trilby_model::quoted;
use trilby_sidecar::{Admission, Defaults, SidecarConfig, Skip, Warning, plan};

use crate::{Callers, Request, UserInfo};

/// Decides a review. `defaults` are those of the pod's namespace.
pub fn admit(
    request: &Request<'_>,
    callers: &Callers,
    config: &SidecarConfig,
    defaults: &Defaults,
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
    )
}

fn unauthorized(user: &UserInfo) -> Warning {
    Warning::new(format!(
        "the pod gets no sidecar: {} is not allowed to have pods injected; create it through a \
         Deployment or another controller, or add the account as namespace:name to the chart's \
         value dapr_sidecar_injector.allowedServiceAccounts",
        quoted(&user.username)
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trilby_sidecar::InjectionPlan;

    use super::*;

    /// Reviews an annotated object of this kind, sent by a user in `group`.
    fn review(kind: &str, group: &str) -> InjectionPlan {
        let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": "cart"});
        let request = json!({"kind": {"kind": kind}, "namespace": "default",
            "userInfo": {"username": "someone", "groups": [group]},
            "object": {"metadata": {"annotations": annotations}, "spec": {}}})
        .to_string();
        let request = serde_json::from_str(&request).unwrap();
        let callers = Callers::new("", "").unwrap();
        let config = SidecarConfig::placeholder().unwrap();
        admit(&request, &callers, &config, &Defaults::default()).plan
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
