//! Finds sidecars that would move to an older minor version of daprd when their pods are replaced,
//! and the features that their apps would lose.

use std::collections::BTreeMap;

use serde_json::Value;
use trilby_diagnostics::{
    Reason::{SidecarWillLoseFeature, SidecarsWillBeDowngraded},
    Severity,
    lint::component_type_since,
};
use trilby_model::{Kind, Release, pod::SIDECAR_IMAGE};
use trilby_operator_core::{
    access_policy::{REQUIRES_SINCE, first_requirement},
    resource::Resource,
};

use crate::facts::{INJECTOR, Target};
use crate::finding::{Findings, printable};
use crate::{Facts, ObjectKey};

const IMAGE_VALUE: &str = "dapr_sidecar_injector.image.name";

/// The preview feature with which daprd runs activities without a reminder. An older daprd does not
/// dispatch such an activity again (Dapr: `pkg/actors/targets/workflow`).
const FAST_PATH: &str = "WorkflowsFastPath";
const FAST_PATH_SINCE: Release = Release::new([1, 19, 0]);

/// A major and a minor version.
type Minor = (u16, u16);

/// An app whose sidecar image is chosen by the injector.
struct App<'a> {
    namespace: &'a str,
    id: &'a str,
    configuration: Option<&'a str>,
    /// The version that the app runs, or would run if it had pods.
    current: Minor,
}

/// A feature of a resource that only newer sidecars support.
struct Feature {
    since: Release,
    /// The field that uses the feature.
    field: String,
    /// The behavior of an older sidecar.
    effect: &'static str,
}

/// Reports an upgrade after which the injector adds an older minor version than it does now.
pub(super) fn sidecars(facts: &Facts, findings: &mut Findings) {
    let Some(target) = &facts.target else { return };
    let Some(next) = target.sidecar_minor() else {
        return;
    };
    // The values for Dapr's chart date from before the migration, so their image may be outdated.
    let is_requested = target.is_trilby() && target.sidecar_image().is_some();
    let image = injected_image(facts);
    let current = match &image {
        Some(image) => minor_of(image),
        None => downgraded(facts, next).iter().map(|app| app.current).max(),
    };
    let now = match (current, &image) {
        (Some(current), _) if current > next => text(current),
        (None, Some(image)) if target.is_trilby() && !is_requested => {
            format!("{image}, whose version is unknown")
        }
        _ => return,
    };
    let key = ObjectKey::new("HelmValue", "", IMAGE_VALUE);
    let message = format!("new pods would get daprd {} instead of {now}", text(next));
    let finding = findings.add(SidecarsWillBeDowngraded, &key, message);
    if is_requested {
        finding.severity = Severity::Warning;
    }
    // The image of a pod is never suggested, because a tenant chooses it.
    if let Some(image) = image {
        let remedy = format!("to keep the current version, set `{IMAGE_VALUE}={image}`");
        finding.remedy = printable(&remedy).into();
    }
}

/// Reports resources with a feature that an app's sidecar supports now, but not after a restart.
pub(super) fn features(facts: &Facts, findings: &mut Findings) {
    let next = match &facts.target {
        Some(target) => target.sidecar_minor(),
        None => injected_minor(facts),
    };
    let Some(next) = next else { return };
    let mut apps = BTreeMap::<_, Vec<_>>::new();
    for app in downgraded(facts, next) {
        apps.entry(app.namespace).or_default().push(app);
    }
    for (key, resource) in facts.resources() {
        let Some(apps) = apps.get(&*key.namespace) else {
            continue;
        };
        let Some(feature) = Feature::of(resource).filter(|feature| feature.since.minor() > next)
        else {
            continue;
        };
        let is_affected =
            |app: &&App<'_>| app.current >= feature.since.minor() && app.loads(key, resource);
        if let Some(app) = apps.iter().find(is_affected) {
            let message = format!(
                "{}: new pods of app {:?} would get daprd {}, which {}",
                feature.field,
                app.id,
                text(next),
                feature.effect
            );
            findings.add(SidecarWillLoseFeature, key, message);
        }
    }
}

/// Returns the apps that have a newer version than `next`, and would get `next` in new pods.
fn downgraded(facts: &Facts, next: Minor) -> Vec<App<'_>> {
    let running = facts.pods().filter(|(_, pod)| !pod.pins_sidecar_image);
    let running = running.filter_map(|(key, pod)| {
        Some(App {
            namespace: &key.namespace,
            id: pod.app_id.as_deref()?,
            configuration: pod.configuration.as_deref(),
            current: minor_of(&pod.sidecar()?.image)?,
        })
    });
    // An app that is scaled to zero can have unfinished workflows.
    let injected = injected_minor(facts);
    let declared = facts.with_sidecar();
    let declared = declared.filter(|(_, workload)| workload.annotation(SIDECAR_IMAGE).is_none());
    let declared = declared.filter_map(|(key, workload)| {
        Some(App {
            namespace: &key.namespace,
            id: workload.app_id()?,
            configuration: workload.configuration(),
            current: injected?,
        })
    });
    let apps = running.chain(declared);
    apps.filter(|app| app.current > next).collect()
}

/// Returns the image that pods get unless they name one. If there are several
/// injectors, returns the newest image.
fn injected_image(facts: &Facts) -> Option<String> {
    let cluster_default = facts.defaults("").remove(SIDECAR_IMAGE);
    cluster_default.map(|(image, _)| image).or_else(|| {
        let injectors = facts.services().filter(|service| service.name == INJECTOR);
        let images = injectors.filter_map(|injector| injector.variable("SIDECAR_IMAGE"));
        images.max_by_key(|image| minor_of(image)).map(Into::into)
    })
}

fn injected_minor(facts: &Facts) -> Option<Minor> {
    minor_of(&injected_image(facts)?)
}

fn minor_of(image: &str) -> Option<Minor> {
    Release::of(image).map(Release::minor)
}

fn text((major, minor): Minor) -> String {
    format!("{major}.{minor}")
}

// === impl App ===

impl App<'_> {
    fn loads(&self, key: &ObjectKey, resource: &Resource) -> bool {
        match resource.kind() {
            Kind::Configuration => self.configuration == Some(&key.name),
            _ => resource.is_visible_to(self.id),
        }
    }
}

// === impl Feature ===

impl Feature {
    fn of(resource: &Resource) -> Option<Self> {
        match resource.kind() {
            Kind::Component => Self::of_component(&resource.to_value()),
            Kind::Configuration => Self::of_configuration(&resource.to_value()),
            _ => Some(Self {
                since: REQUIRES_SINCE,
                field: first_requirement(resource)?,
                effect: "allows the operation without checking this condition",
            }),
        }
    }

    fn of_component(component: &Value) -> Option<Self> {
        let since = component_type_since(component)?;
        Some(Self {
            since: Release::parse(since)?,
            field: "spec.type".to_owned(),
            effect: if component["spec"]["ignoreErrors"] == true {
                "does not load a Component of this type"
            } else {
                "fails to start with a Component of this type"
            },
        })
    }

    fn of_configuration(configuration: &Value) -> Option<Self> {
        let mut features = configuration["spec"]["features"].as_array()?.iter();
        let index = features
            .position(|feature| feature["name"] == FAST_PATH && feature["enabled"] == true)?;
        Some(Self {
            since: FAST_PATH_SINCE,
            field: format!("spec.features[{index}]"),
            effect: "never resumes the activities that were running with WorkflowsFastPath",
        })
    }
}

// === impl Target ===

impl Target {
    /// Returns the full reference of the sidecar image, if the values name one.
    fn sidecar_image(&self) -> Option<&str> {
        let injector = self.value("/dapr_sidecar_injector");
        let overrides = [
            &injector["sidecarDefaults"][SIDECAR_IMAGE],
            &injector["extraEnvVars"]["SIDECAR_IMAGE"],
        ];
        let mut overrides = overrides.into_iter().filter_map(Value::as_str);
        let name = injector["image"]["name"].as_str();
        let name = name.filter(|name| name.contains('/'));
        overrides.find(|image| !image.is_empty()).or(name)
    }

    /// Returns the version of daprd that the injector would add, or `None` if the injector is
    /// disabled or the image's tag is not a version. By default, a chart injects its own version.
    fn sidecar_minor(&self) -> Option<Minor> {
        if self.parsed("/dapr_sidecar_injector/enabled") == Some(false) {
            return None;
        }
        if let Some(image) = self.sidecar_image() {
            return minor_of(image);
        }
        let tag = match self.value("/global/tag").as_str() {
            Some(tag) if !self.is_trilby() => tag,
            _ => &self.version,
        };
        minor_of(&format!("daprd:{tag}"))
    }
}
