//! Handles a pod that is created with the sidecar of an earlier pod, for example by a backup tool.
//!
//! The sidecar's environment names the namespace and the trust anchors of that earlier pod. daprd
//! gets no certificate if either is wrong. Only a value that cannot work is replaced, so a second
//! call of the webhook keeps what other webhooks have added.

use json_patch::{PatchOperation, ReplaceOperation, jsonptr::PointerBuf};
use serde_json::value::RawValue;
use trilby_config::name::is_label;
use trilby_model::{DAPRD, rollout::CHOSEN_IMAGE, shared::SIDECAR_INJECTED};

use crate::{
    Admission, Injection, InjectionPlan, SidecarConfig, Skip, Warning,
    pod::{AdmissionPod, Container},
    sidecar::{CONTROL_PLANE_NAMESPACE, NAMESPACE, TRUST_ANCHORS},
};

/// The values that a sidecar needs in order to work where its pod is created.
#[derive(Clone, Copy, Debug)]
pub struct Destination<'a> {
    /// Namespace of the new pod.
    pub namespace: &'a str,
    /// The injector's settings.
    pub config: &'a SidecarConfig,
    /// The current trust anchors in PEM format.
    pub trust_anchors: &'a str,
}

/// An environment variable of daprd whose value belongs to another destination.
struct Outdated<'a> {
    name: &'static str,
    /// Position of the variable in the container.
    index: usize,
    /// The right value. `None` if replacing this variable would not be enough.
    replacement: Option<&'a str>,
}

// === impl Admission ===

impl Admission {
    /// Extends the decision about a pod whose injected sidecar is outdated.
    ///
    /// The sidecar is updated if Trilby injected it and the caller may request injection. Otherwise,
    /// the response gets a warning, because the pod's author may have chosen the values.
    #[must_use]
    pub fn refresh(mut self, object: Option<&RawValue>, destination: Destination<'_>) -> Self {
        let may_have_sidecar = matches!(
            self.plan,
            InjectionPlan::Amend(_) | InjectionPlan::Skip(Skip::Injected | Skip::Unauthorized, _)
        );
        let pod = may_have_sidecar
            .then(|| AdmissionPod::read(object).ok())
            .flatten();
        if let Some(pod) = pod {
            self.plan = refresh(self.plan, &pod, destination);
        }
        self
    }
}

fn refresh(plan: InjectionPlan, pod: &AdmissionPod, destination: Destination<'_>) -> InjectionPlan {
    let Some((list, position, daprd)) = injected_sidecar(pod) else {
        return plan;
    };
    let is_from_trilby = pod.metadata.annotations.contains_key(CHOSEN_IMAGE);
    let outdated = destination.outdated(daprd, is_from_trilby);
    let mut injection = match plan {
        _ if outdated.is_empty() => return plan,
        InjectionPlan::Skip(Skip::Unauthorized, _) => {
            let warnings = outdated.iter().map(Outdated::warning).collect();
            return InjectionPlan::Skip(Skip::Unauthorized, warnings);
        }
        InjectionPlan::Amend(injection) => injection,
        _ => Injection::default(),
    };
    for variable in outdated {
        match variable.replacement {
            Some(value) if is_from_trilby => {
                let [position, index] = [position, variable.index].map(|number| number.to_string());
                let path = ["spec", list, &position, "env", &index, "value"];
                let replace = ReplaceOperation {
                    path: PointerBuf::from_tokens(path),
                    value: value.into(),
                };
                injection.patch.0.push(PatchOperation::Replace(replace));
            }
            _ => injection.warnings.push(variable.warning()),
        }
    }
    InjectionPlan::Amend(injection)
}

/// Returns the list, the position and the container of daprd, if the pod has an injector's label.
fn injected_sidecar(pod: &AdmissionPod) -> Option<(&'static str, usize, &Container)> {
    pod.metadata.labels.get(SIDECAR_INJECTED)?;
    let lists = [
        ("containers", &pod.spec.containers),
        ("initContainers", &pod.spec.init_containers),
    ];
    lists.into_iter().find_map(|(list, containers)| {
        let mut containers = containers.iter().enumerate();
        let (position, daprd) = containers.find(|(_, container)| container.name == DAPRD)?;
        Some((list, position, daprd))
    })
}

// === impl Destination ===

impl<'a> Destination<'a> {
    fn outdated(self, daprd: &Container, is_from_trilby: bool) -> Vec<Outdated<'a>> {
        let find = |name, is_wrong: &dyn Fn(&str) -> bool, replacement| {
            let mut variables = daprd.env.iter().enumerate();
            let (index, variable) = variables.find(|(_, variable)| variable.name == name)?;
            is_wrong(&variable.value).then_some(Outdated {
                name,
                index,
                replacement,
            })
        };
        // A value that is not a name comes from `valueFrom` or refers to another variable.
        let differs_from = |name: &'a str| move |value: &str| is_label(value) && value != name;
        let is_foreign = differs_from(&self.config.namespace);
        if let Some(control_plane) = find(CONTROL_PLANE_NAMESPACE, &is_foreign, None) {
            return is_from_trilby
                .then_some(control_plane)
                .into_iter()
                .collect();
        }
        let is_moved = differs_from(self.namespace);
        let is_untrusted = |value: &str| are_disjoint(value, self.trust_anchors);
        let namespace = find(NAMESPACE, &is_moved, Some(self.namespace));
        let anchors = find(TRUST_ANCHORS, &is_untrusted, Some(self.trust_anchors));
        namespace.into_iter().chain(anchors).collect()
    }
}

/// Returns true if both PEM texts contain certificates, but none in common.
fn are_disjoint(left: &str, right: &str) -> bool {
    let [left, right] = [left, right].map(certificates);
    let is_shared = |certificate| right.contains(certificate);
    !left.is_empty() && !right.is_empty() && !left.iter().any(is_shared)
}

/// Returns the base64 text of each certificate, without line breaks.
fn certificates(pem: &str) -> Vec<String> {
    let blocks = pem.split("-----BEGIN CERTIFICATE-----").skip(1);
    let bodies = blocks.filter_map(|block| block.split("-----").next());
    bodies
        .map(|body| body.split_whitespace().collect())
        .collect()
}

// === impl Outdated ===

impl Outdated<'_> {
    fn warning(&self) -> Warning {
        Warning::new(format!(
            "the pod's sidecar is out of date: its variable {} belongs to another namespace or \
             control plane, so daprd may fail to start; create the pod without the daprd \
             container, or delete the pod if a controller replaces it",
            self.name
        ))
    }
}

#[cfg(test)]
mod tests;
