//! Tests for combinations of flags.

use rstest::rstest;

use super::*;

fn flags(args: &str) -> Flags {
    let args = ["sentry"].into_iter().chain(args.split_whitespace());
    trilby_config::args::parse_from(args.map(Into::into)).unwrap()
}

#[test]
fn accepts_flags_of_dapr_integration_harness() {
    let flags = flags(
        "-log-level=info -port=1 -issuer-ca-filename=ca.crt -issuer-certificate-filename=issuer.crt \
         -issuer-key-filename=issuer.key -metrics-port=2 -metrics-listen-address=127.0.0.1 \
         -healthz-port=3 -healthz-listen-address=127.0.0.1 -listen-address=127.0.0.1 \
         -issuer-credentials=/tmp/x -trust-domain=integration.test.dapr.io -mode=kubernetes \
         -kubeconfig=/tmp/kubeconfig -config=/tmp/config.yaml -oidc-allowed-hosts=a,b",
    );
    flags.check().unwrap();
    assert_eq!(flags.mode().unwrap(), Mode::Kubernetes);
    assert_eq!(flags.files().anchors, "/tmp/x/ca.crt");
    assert_eq!(flags.keys().unwrap().issuer_key, "issuer.key");
    assert_eq!(flags.oidc.oidc_allowed_hosts, ["a", "b"]);
}

#[test]
fn uses_absolute_paths_unchanged() {
    let absolute = flags("--issuer-key-filename /keys/tls.key");
    assert_eq!(absolute.files().issuer_key, "/keys/tls.key");
    assert_eq!(absolute.keys().unwrap().issuer_key, "tls.key");
    let flags = flags("-jwt-key-filename=/keys/k -jwks-filename=other.json");
    let files = flags.files();
    assert_eq!(files.jwt_key, "/keys/k");
    let folder = "/var/run/secrets/dapr.io/credentials";
    assert_eq!(files.key_set, format!("{folder}/jwks.json"));
    assert!(flags.tokens(GoDuration::default()).is_none());
}

#[test]
fn distinguishes_missing_from_empty_jwt_issuer() {
    let options = |args: &str| flags(args).tokens(GoDuration::default());
    let none = options("-jwt-enabled").unwrap();
    assert_eq!(none.issuer, None);
    assert_eq!(none.algorithm.to_string(), "RS256");
    let empty = options("-jwt-enabled=true -jwt-issuer= -jwt-ttl=2h").unwrap();
    assert_eq!(empty.issuer.as_deref(), Some(""));
    assert_eq!(empty.ttl, GoDuration::from_secs(7200));
}

#[test]
fn serves_oidc_only_with_jwt_enabled() {
    let oidc = |more: &str| flags(&format!("-oidc-enabled {more}")).oidc();
    let files = "-oidc-server-tls-cert-file=c -oidc-server-tls-key-file=k";
    assert!(oidc(files).unwrap().is_none());
    let plain = "-jwt-enabled -oidc-server-tls-enabled=false";
    assert!(oidc(&format!("{plain} {files}")).unwrap().unwrap().tls);
    assert!(!oidc(plain).unwrap().unwrap().tls);
    let prefix = oidc("-jwt-enabled -oidc-path-prefix=auth");
    assert_eq!(
        prefix.unwrap_err().to_string(),
        "invalid --oidc-path-prefix"
    );
}

#[test]
fn rejects_invalid_flag_combinations() {
    let error_for = |args: &str| flags(args).check().unwrap_err().to_string();
    let oidc = error_for("-oidc-enabled");
    assert!(oidc.contains("are required for OIDC over TLS"), "{oidc}");
    let half = error_for("-oidc-server-tls-key-file=x");
    assert!(half.ends_with("must be given together"), "{half}");
    assert!(error_for("-jwt-issuer=").contains("requires --jwt-enabled"));
    let mode = flags("-mode=docker").mode().unwrap_err().to_string();
    assert!(mode.contains("not \"docker\""), "{mode}");
    let plain = flags("-oidc-enabled -oidc-server-tls-enabled=false");
    plain.check().unwrap();
}

#[test]
fn limits_rotation_interval_to_half_of_root_lifetime() {
    for (lifetime, interval, is_valid) in [
        ("8760h", "2920h", true),
        ("30m", "10m", true),
        ("20m", "10m", true),
        ("20m", "11m", false),
        ("20m", "0s", false),
        ("-1h", "-2h", false),
    ] {
        let args = format!("-root-lifetime={lifetime} -root-rotation-interval={interval}");
        let checked = flags(&format!("{args} -root-rotation=false")).check();
        assert_eq!(checked.is_ok(), is_valid, "{args}");
    }
    flags("").check().unwrap();
}

#[rstest]
#[case("", true)]
#[case("-supplied-ca", false)]
#[case("-supplied-ca -rotate-supplied-ca", true)]
#[case("-root-rotation=false -rotate-supplied-ca", false)]
fn supplied_ca_is_rotated_only_on_request(#[case] args: &str, #[case] expected: bool) {
    assert_eq!(flags(args).rotation.is_automatic(), expected);
}
