//! Property tests that run admission on arbitrary pods. The patch must apply cleanly and must
//! remove nothing. It must add exactly one of the following: a daprd container, or the shared
//! instance's endpoints. Admitting the patched pod again must change nothing.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

use std::collections::BTreeMap;

use proptest::prelude::*;
use serde_json::{Map, Value, json};
use trilby_injector_core::{Callers, Request, Review, admit};
use trilby_sidecar::{
    Actors, Component, Defaults, Denial, InjectionInputs, InjectionPlan, Native, PullPolicy,
    SecurityDefaults, SidecarConfig, Skip, TerminationMessagePolicy,
};

fn config() -> SidecarConfig {
    SidecarConfig {
        image: "daprd".into(),
        rollout_images: None,
        pull_policy: PullPolicy::Always,
        termination_message_policy: TerminationMessagePolicy::FallbackToLogsOnError,
        namespace: "dapr-system".into(),
        domain: "cluster.local".into(),
        trust_domain: "cluster.local".into(),
        actors: Some(Actors::Placement("placement:50005".into())),
        reminders: None,
        shared_instances: true,
        proxy_image: "proxy".into(),
        scheduler: true,
        host_ip: true,
        native: Native::WhereNeeded,
        shutdown_delay: 7,
        entrypoint_tolerations: Vec::new(),
        sockets_folder: "/sockets".into(),
        defaults: Defaults::default(),
        security: SecurityDefaults {
            run_as_non_root: true,
            read_only_root: true,
            drop_all_capabilities: true,
            runtime_seccomp: true,
            run_as_user: None,
            run_as_group: None,
        },
    }
}

fn inputs() -> InjectionInputs {
    InjectionInputs {
        trust_anchors: "PEM".into(),
        mtls: true,
        identity_token: true,
    }
}

fn plan(object: &Value) -> InjectionPlan {
    plan_with(object, &Defaults::default())
}

fn plan_with(object: &Value, defaults: &Defaults) -> InjectionPlan {
    let request = json!({"uid": "u", "kind": {"kind": "Pod"}, "namespace": "ns",
        "userInfo": {"groups": ["system:masters"]}, "object": object})
    .to_string();
    let request: Request<'_> = serde_json::from_str(&request).unwrap();
    admit(
        &request,
        &Callers::new("", "").unwrap(),
        &config(),
        defaults,
        &[],
    )
    .plan
}

/// Generates an arbitrary small JSON value.
fn any_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        ".{0,8}".prop_map(Value::from),
        Just(Value::from("Pod")),
    ];
    leaf.prop_recursive(3, 16, 4, |inner| {
        let key = prop_oneof![
            Just("metadata"),
            Just("name"),
            Just("annotations"),
            Just("spec"),
            Just("containers")
        ];
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::btree_map(key, inner, 0..4).prop_map(|members| json!(members)),
        ]
    })
}

/// Picks one of the pod fields that the injector reads. The result is the JSON pointer of the
/// parent object and the name of the field.
fn member() -> impl Strategy<Value = (&'static str, &'static str)> {
    prop::sample::select(vec![
        ("/metadata", "labels"),
        ("/metadata", "annotations"),
        ("/metadata", "ownerReferences"),
        ("/spec", "containers"),
        ("/spec", "initContainers"),
        ("/spec", "volumes"),
        ("/spec", "tolerations"),
        ("/spec", "securityContext"),
        ("/spec", "os"),
        ("/spec/containers/0", "name"),
        ("/spec/containers/0", "env"),
        ("/spec/containers/0", "volumeMounts"),
    ])
}

/// Generates pod annotations. Omits annotations whose only effect is to set one daprd argument.
fn annotations() -> impl Strategy<Value = Value> {
    let key = prop_oneof![
        Just("enable-native-sidecar"),
        Just("unix-domain-socket-path"),
        Just("volume-mounts"),
        Just("volume-mounts-rw"),
        Just("env"),
        Just("env-from-secret"),
        Just("app-port"),
        Just("pluggable-components"),
        Just("pluggable-components-sockets-folder"),
        Just("inject-pluggable-components"),
        Just("sidecar-cpu-limit"),
        Just("enable-debug"),
        Just("app-protocol"),
        Just("enable-metrics"),
        Just("placement-host-address"),
    ];
    let value = prop_oneof![
        Just("true".to_owned()),
        Just("c0,c1".to_owned()),
        Just("v0:/x,v1:/y".to_owned()),
        Just("A=1,B=s:k".to_owned()),
        Just("/s".to_owned()),
        Just(String::new()),
        ".{0,12}",
    ];
    prop::collection::btree_map(key, value, 0..8).prop_map(|pairs| {
        let mut all: Map<String, Value> = pairs
            .into_iter()
            .map(|(key, value)| (format!("dapr.io/{key}"), value.into()))
            .collect();
        all.insert("dapr.io/enabled".into(), "true".into());
        all.insert("dapr.io/app-id".into(), "app".into());
        all.into()
    })
}

/// Generates a list that is missing, is `null`, or has up to `max_len` values.
fn list(
    value: impl Strategy<Value = Value> + 'static,
    max_len: usize,
) -> BoxedStrategy<Option<Value>> {
    let values = prop::collection::vec(value, 0..=max_len).prop_map(|values| Some(values.into()));
    prop_oneof![1 => Just(None), 1 => Just(Some(Value::Null)), 6 => values].boxed()
}

/// Builds a JSON object with the given fields and one field that is unknown to the injector.
fn object(members: Vec<(&'static str, Option<Value>)>) -> Value {
    let mut object: Map<String, Value> = members
        .into_iter()
        .filter_map(|(key, value)| Some((key.into(), value?)))
        .collect();
    object.insert("fieldOfTheFuture".into(), json!({"kept": [1, null]}));
    object.into()
}

fn container() -> impl Strategy<Value = Value> {
    let variable = prop_oneof![
        Just("DAPR_HTTP_PORT"),
        Just("APP_PROTOCOL"),
        Just("DAPR_API_TOKEN"),
        Just("X")
    ];
    let variable = variable.prop_map(|name| object(vec![("name", Some(name.into()))]));
    let mount = (0..3, prop_oneof![Just("/s"), Just("/x")]).prop_map(|(volume, path)| {
        object(vec![
            ("name", Some(format!("v{volume}").into())),
            ("mountPath", Some(path.into())),
        ])
    });
    (list(variable, 2), list(mount, 2))
        .prop_map(|(env, mounts)| object(vec![("env", env), ("volumeMounts", mounts)]))
}

fn shared_mode() -> impl Strategy<Value = &'static str> {
    prop_oneof![Just("shared-deployment"), Just("shared-daemonset")]
}

/// Names the items of a list `<prefix>0`, `<prefix>1` and so on.
fn named(list: Option<Value>, prefix: &str) -> Option<Value> {
    let mut list = list?;
    for (index, value) in list.as_array_mut().into_iter().flatten().enumerate() {
        value["name"] = format!("{prefix}{index}").into();
    }
    Some(list)
}

prop_compose! {
    fn pod()(
        annotations in annotations(),
        labels in prop_oneof![Just(None), Just(Some(Value::Null)), Just(Some(json!({}))), Just(Some(json!({"a": "b"})))],
        containers in list(container(), 4),
        init in list(container(), 2),
        volumes in list(Just(object(vec![])), 3),
        tolerations in list(Just(object(vec![("key", Some("k".into()))])), 1),
    ) -> Value {
        let spec = object(vec![
            ("containers", named(containers, "c")), ("initContainers", named(init, "i")),
            ("volumes", named(volumes, "v")), ("tolerations", tolerations),
        ]);
        let metadata = object(vec![
            ("name", Some("p".into())), ("labels", labels), ("annotations", Some(annotations)),
        ]);
        object(vec![("metadata", Some(metadata)), ("spec", Some(spec))])
    }
}

fn components() -> Vec<Component> {
    let component = |name: &str, container: &str| {
        serde_json::from_value(json!({"metadata": {"name": name,
            "annotations": {"dapr.io/component-container": container}}}))
        .unwrap()
    };
    vec![
        component(
            "k0",
            r#"{"image": "a", "volumeMounts": [{"name": "v0", "mountPath": "/a"}, {"name": "w", "mountPath": "/b"}]}"#,
        ),
        component(
            "c0",
            r#"{"image": "b", "volumeMounts": [{"name": "w", "mountPath": "/b"}]}"#,
        ),
        component("bad", "null"),
    ]
}

/// Returns true if `after` contains everything in `before`. Lists may have extra items at the end.
/// A `null` in `before` matches anything.
fn survives(before: &Value, after: &Value) -> bool {
    match (before, after) {
        (Value::Null, _) => true,
        (Value::Object(before), Value::Object(after)) => before
            .iter()
            .all(|(key, value)| survives(value, after.get(key).unwrap_or(&Value::Null))),
        (Value::Array(before), Value::Array(after)) => {
            before.len() <= after.len() && before.iter().zip(after).all(|(b, a)| survives(b, a))
        }
        _ => before == after,
    }
}

fn names(pod: &Value, list: &str) -> Vec<String> {
    let values = pod["spec"][list].as_array().into_iter().flatten();
    values
        .map(|value| value["name"].as_str().unwrap().to_owned())
        .collect()
}

proptest! {
    #[test]
    fn injects_once_and_preserves_the_pod(before in pod(), identity_token: bool, mtls: bool) {
        let InjectionPlan::Inject(candidate) = plan(&before) else { unreachable!("expected the pod to be injected") };
        let inputs = InjectionInputs { trust_anchors: "PEM".into(), mtls, identity_token };
        let components = if candidate.wants_components() { components() } else { Vec::new() };
        let injection = candidate.inject(&config(), &inputs, &components).unwrap();
        let mut after = before.clone();
        json_patch::patch(&mut after, &injection.patch).unwrap();

        prop_assert!(survives(&before, &after), "{after}");
        let mut containers = names(&after, "containers");
        containers.extend(names(&after, "initContainers"));
        prop_assert_eq!(containers.iter().filter(|name| *name == "daprd").count(), 1);
        for mut all in [containers, names(&after, "volumes")] {
            let total = all.len();
            all.sort();
            all.dedup();
            prop_assert_eq!(all.len(), total, "names must be unique");
        }
        prop_assert!(matches!(plan(&after), InjectionPlan::Skip(Skip::Injected, _)));
        for warning in &injection.warnings {
            prop_assert!(warning.as_str().chars().all(|c| !c.is_control()));
        }
    }

    #[test]
    fn binds_once_and_preserves_the_pod(mut before in pod(), mode in shared_mode(), relay: bool) {
        before["metadata"]["annotations"]["trilby.dev/relay"] = relay.to_string().into();
        before["metadata"]["annotations"]["trilby.dev/mode"] = mode.into();
        if let InjectionPlan::Deny(Denial::Unfit(unfit)) = plan(&before) {
            // The remedies must suffice: the pod is bound without the annotations that they name.
            let annotations = before["metadata"]["annotations"].as_object_mut().unwrap();
            annotations.retain(|key, _| unfit.obstacles.iter().all(|obstacle| obstacle.field != *key));
        }
        let InjectionPlan::Bind(binding) = plan(&before) else { unreachable!("expected the pod to be bound") };
        let binding = binding.bind(&config()).unwrap();
        let mut after = before.clone();
        json_patch::patch(&mut after, &binding.patch).unwrap();

        let mut rest = after.clone();
        let mut relays = 0;
        for list in ["containers", "initContainers"] {
            let Some(containers) = rest["spec"][list].as_array_mut() else { continue };
            relays += containers.extract_if(.., |container| container["name"] == "trilby-relay").count();
            for (index, container) in containers.iter().enumerate() {
                let env = container["env"].to_string();
                // The user may have declared the variable, even twice.
                let declared = before["spec"][list][index]["env"].to_string();
                let ports = |env: &str| env.matches("\"DAPR_HTTP_PORT\"").count();
                prop_assert_eq!(ports(&env), ports(&declared).max(1));
                prop_assert!(relay || env.contains("\"DAPR_HTTP_ENDPOINT\"") && env.contains("\"DAPR_API_TOKEN\""));
            }
            prop_assert_eq!(names(&before, list), names(&rest, list), "binding must add only the relay");
        }
        prop_assert_eq!(relays, usize::from(relay));
        prop_assert!(survives(&before, &rest), "{after}");
        prop_assert_eq!(&after["metadata"]["labels"]["trilby.dev/bound-to"], "app");
        let InjectionPlan::Bind(again) = plan(&after) else { unreachable!("expected the pod to be bound again") };
        prop_assert!(again.bind(&config()).unwrap().patch.is_empty());
    }

    #[test]
    fn never_panics_on_any_body(body in prop_oneof![
        prop::collection::vec(any::<u8>(), 0..64),
        any_json().prop_map(|value| value.to_string().into_bytes()),
        (any_json(), any_json(), any_json()).prop_map(|(kind, user, object)| json!({"request": {
            "uid": object, "kind": kind, "userInfo": user, "object": object}}).to_string().into_bytes()),
        (pod(), any::<prop::sample::Index>()).prop_map(|(pod, end)| {
            let body = json!({"request": {"kind": {"kind": "Pod"}, "object": pod}}).to_string();
            body.as_bytes()[..end.index(body.len())].to_vec()
        }),
    ]) {
        if let Ok(review) = Review::read(&body) {
            let _ = admit(&review.request, &Callers::default(), &config(), &Defaults::default(), &[]);
        }
    }

    #[test]
    fn never_panics_on_any_pod_field(key in member(), value in any_json(), defaults in annotations()) {
        let mut pod = json!({"metadata": {"name": "p", "annotations":
            {"dapr.io/enabled": "true", "dapr.io/app-id": "app"}}, "spec": {"containers": [{}]}});
        pod.pointer_mut(key.0).unwrap()[key.1] = value;
        let mut all: BTreeMap<String, String> = serde_json::from_value(defaults).unwrap();
        let (defaults, _) = Defaults::of_cluster(all.clone());
        if let InjectionPlan::Inject(candidate) = plan_with(&pod, &defaults) {
            candidate.inject(&config(), &inputs(), &[]).unwrap();
        }
        all.insert("trilby.dev/mode".into(), "shared-deployment".into());
        let (defaults, _) = Defaults::of_namespace(all);
        if let InjectionPlan::Bind(binding) = plan_with(&pod, &defaults) {
            binding.bind(&config()).unwrap();
        }
    }

    #[test]
    fn never_panics_on_any_object(text in ".{0,40}", number: i64) {
        for object in [json!(text), json!(number), json!([text]), json!({"metadata": text}),
            json!({"metadata": {"annotations": {"dapr.io/enabled": "true", "dapr.io/app-id": text}}, "spec": {}})] {
            let _ = plan(&object);
        }
    }
}

/// Returns a pod with `count` containers, each with one environment variable and one volume mount.
fn crowded(count: usize) -> Value {
    let container = |index| {
        json!({"name": format!("c{index}"), "image": "i", "env": [{"name": "X", "value": "1"}],
            "volumeMounts": [{"name": "v", "mountPath": "/v"}]})
    };
    let containers: Vec<_> = (0..count).map(container).collect();
    json!({"metadata": {"name": "p", "annotations": {"dapr.io/enabled": "true",
            "dapr.io/app-id": "app", "dapr.io/unix-domain-socket-path": "/s",
            "dapr.io/pluggable-components": "c1,c2"}},
        "spec": {"containers": containers, "volumes": [{"name": "v", "emptyDir": {}}]}})
}

#[test]
fn injects_a_pod_with_500_containers() {
    let before = crowded(500);
    let InjectionPlan::Inject(candidate) = plan(&before) else {
        unreachable!("expected the pod to be injected")
    };
    let injection = candidate.inject(&config(), &inputs(), &[]).unwrap();
    let mut after = before.clone();
    json_patch::patch(&mut after, &injection.patch).unwrap();
    assert!(survives(&before, &after));
    let containers = after["spec"]["containers"].as_array().unwrap();
    assert_eq!(containers.len(), 501);
    let has_port = |container: &&Value| container["env"].to_string().contains("DAPR_HTTP_PORT");
    assert_eq!(containers.iter().filter(has_port).count(), 498);
}
