//! Installs the Gateway API, Traefik, and a control plane that uses them.

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::json;
use trilby_e2e::{Install, Kube};

use crate::cluster::ecosystem::{apply_anywhere, load_image, read_manifests, source, tools};

const TRAEFIK: &str = include_str!("../../../../../manifests/gateway.yaml");
pub(super) const NAMESPACE: &str = "gateways";
const VALUES: [&str; 5] = [
    "dapr_shared.gateway.name=public",
    "dapr_shared.gateway.namespace=gateways",
    "dapr_shared.gateway.sectionName=dapr",
    r"dapr_shared.gateway.hostname=\{appId\}--\{namespace\}.dapr.test",
    "dapr_shared.managedMode.enabled=true",
];

/// A running Gateway.
pub(super) struct Gateway {
    /// IP address of the Gateway's Service.
    pub(super) address: String,
    /// The CA of the Gateway's certificate, in PEM format.
    pub(super) ca: String,
}

pub(super) fn gateway(install: &Install<'_>) -> Gateway {
    let kube = &install.kube.in_namespace(NAMESPACE);
    // cert-manager's Go module already pins a release of the Gateway API.
    let crds = source("cert-manager", "sigs.k8s.io/gateway-api").join("config/crd/standard");
    apply_anywhere(kube, &read_manifests(&[crds]));
    kube.run(&["wait", "--for=condition=Established", "crd", "--all"])
        .unwrap();
    let namespace =
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}});
    kube.apply(&namespace.to_string()).unwrap();
    let ca = certificate(kube, "wildcard", "*.dapr.test");
    let traefik = tools(&[])
        .conda_program("traefik=3.7.1", "traefik")
        .unwrap();
    kube.apply(&TRAEFIK.replace("${IMAGE}", &load_image("traefik", &traefik)))
        .unwrap();
    install.up_with(&VALUES).unwrap();
    kube.wait_for_deployments().unwrap();
    let service = kube.json(&["get", "service", "traefik"]).unwrap();
    let address = service["spec"]["clusterIP"].as_str().unwrap().to_owned();
    Gateway { address, ca }
}

/// Writes a Secret with a certificate for `host` from a new CA. Returns the CA in PEM format.
pub(super) fn certificate(kube: &Kube, secret: &str, host: &str) -> String {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
        .distinguished_name
        .push(DnType::CommonName, "Test CA");
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let leaf = CertificateParams::new([host.to_owned()])
        .unwrap()
        .signed_by(&key, &ca)
        .unwrap();
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "metadata": {"name": secret},
        "stringData": {"tls.crt": leaf.pem(), "tls.key": key.serialize_pem(), "ca.crt": ca.pem()},
    });
    kube.apply(&secret.to_string()).unwrap();
    ca.pem()
}
