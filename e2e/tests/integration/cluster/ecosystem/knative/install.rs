//! Installs Knative Serving from the manifests in its Go modules, with Traefik as the ingress.

use serde_json::json;
use trilby_e2e::Kube;
use trilby_test_tools::Group;

use crate::cluster::ecosystem::{apply_anywhere, load_image, read_manifests, source, tools};

const TRAEFIK: &str = include_str!("../../../../../manifests/traefik.yaml");

/// Installs Knative and waits until it is ready. An existing installation is kept.
pub(crate) fn knative(kube: &Kube) {
    let kube = &kube.in_namespace("knative-serving");
    let tools = tools(&[Group::Knative]);
    if kube.run(&["get", "deployment", "traefik"]).is_ok() {
        return kube.wait_for_deployments().unwrap();
    }
    let [serving, networking, caching] = ["serving", "networking", "caching"]
        .map(|module| source("knative", &format!("knative.dev/{module}")).join("config"));
    let core = |names: &[&str]| {
        names
            .iter()
            .map(|name| serving.join("core").join(name))
            .collect::<Vec<_>>()
    };
    apply_anywhere(
        kube,
        &read_manifests(&core(&["100-namespace.yaml", "300-resources"])),
    );
    apply_anywhere(kube, &read_manifests(&[networking, caching]));
    let parts = [
        "200-roles",
        "200-serviceaccount.yaml",
        "configmaps",
        "deployments",
        "webhooks",
    ];
    let mut manifests = read_manifests(&core(&parts));
    for program in Group::Knative.programs() {
        let placeholder = program.replace("knative/", "ko://knative.dev/serving/cmd/");
        manifests = manifests.replace(&placeholder, &load_image(program, &tools.path(program)));
    }
    apply_anywhere(kube, &manifests);
    kube.wait_for_deployments().unwrap();
    configure(kube);
    let traefik = tools.conda_program("traefik=3.7.1", "traefik").unwrap();
    apply_anywhere(
        kube,
        &TRAEFIK.replace("${IMAGE}", &load_image("traefik", &traefik)),
    );
    kube.wait_for_deployments().unwrap();
}

fn configure(kube: &Kube) {
    let settings = [
        (
            "config-network",
            "ingress-class",
            "traefik.ingress.networking.knative.dev",
        ),
        (
            "config-deployment",
            "registries-skipping-tag-resolving",
            "dev.local,index.docker.io",
        ),
        // The test namespaces enforce the restricted Pod Security level.
        (
            "config-features",
            "kubernetes.podspec-securitycontext",
            "enabled",
        ),
        // The pods of functions mount their programs from the host.
        (
            "config-features",
            "kubernetes.podspec-volumes-hostpath",
            "enabled",
        ),
        ("config-features", "kubernetes.podspec-fieldref", "enabled"),
        // These are the shortest periods that Knative accepts.
        ("config-autoscaler", "stable-window", "6s"),
        ("config-autoscaler", "scale-to-zero-grace-period", "6s"),
    ];
    for (name, key, value) in settings {
        let patch = json!({"data": {key: value}}).to_string();
        kube.run(&["patch", "configmap", name, "--patch", &patch])
            .unwrap();
    }
}
