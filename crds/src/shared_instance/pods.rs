//! Schemas of the `SharedInstance` fields that mirror fields of a pod spec.

use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};

/// Returns the schema of resource requests and limits, whose values are integers or quantities.
pub(super) fn resources(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "properties": {"requests": quantities(), "limits": quantities()},
    })
}

/// Returns the schema of `spec.podLabels`. The Services and policies of other apps select pods by
/// Dapr's and Trilby's labels, so these are reserved.
pub(super) fn labels(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "additionalProperties": {"type": "string", "maxLength": 63},
        "maxProperties": 64,
        "x-kubernetes-validations": [{
            "rule": "self.all(key, !key.startsWith('dapr.io/') && !key.startsWith('trilby.dev/'))",
            "message": "labels that start with dapr.io/ or trilby.dev/ are reserved: remove them \
                 from podLabels",
        }],
    })
}

pub(super) fn references(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "array", "items": {
        "type": "object",
        "required": ["name"],
        "properties": {"name": {"type": "string", "minLength": 1}},
    }})
}

pub(super) fn tolerations(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "array", "items": {
        "type": "object",
        "properties": {
            "key": {"type": "string"},
            "operator": {"type": "string", "enum": ["Exists", "Equal"]},
            "value": {"type": "string"},
            "effect": {"type": "string", "enum": ["NoSchedule", "PreferNoSchedule", "NoExecute"]},
            "tolerationSeconds": {"type": "integer", "format": "int64"},
        },
    }})
}

pub(super) fn spread(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "array", "items": {
        "type": "object",
        "required": ["maxSkew", "topologyKey", "whenUnsatisfiable"],
        "properties": {
            "maxSkew": {"type": "integer", "format": "int32"},
            "topologyKey": {"type": "string"},
            "whenUnsatisfiable": {"type": "string", "enum": ["DoNotSchedule", "ScheduleAnyway"]},
            "labelSelector": label_selector(),
            "matchLabelKeys": strings(),
            "minDomains": {"type": "integer", "format": "int32"},
            "nodeAffinityPolicy": {"type": "string"},
            "nodeTaintsPolicy": {"type": "string"},
        },
    }})
}

/// Returns the schema of `spec.affinity`. The controller could not read a `SharedInstance` in which a
/// field has another type, and so could not report that in its status.
pub(super) fn affinity(_: &mut SchemaGenerator) -> Schema {
    let node = object(&json!({"matchExpressions": requirements(), "matchFields": requirements()}));
    let pod = object(&json!({
        "labelSelector": label_selector(),
        "matchLabelKeys": strings(),
        "mismatchLabelKeys": strings(),
        "namespaceSelector": label_selector(),
        "namespaces": strings(),
        "topologyKey": {"type": "string"},
    }));
    let any_node = object(&json!({"nodeSelectorTerms": array(&node)}));
    let pods = affinity_rules(&array(&pod), "podAffinityTerm", &pod);
    json_schema!({"type": "object", "properties": {
        "nodeAffinity": affinity_rules(&any_node, "preference", &node),
        "podAffinity": pods,
        "podAntiAffinity": pods,
    }})
}

fn affinity_rules(required: &Value, term_field: &str, term: &Value) -> Value {
    let weight = json!({"type": "integer", "minimum": 1, "maximum": 100});
    let preferred = object(&json!({"weight": weight, term_field: term}));
    object(&json!({
        "requiredDuringSchedulingIgnoredDuringExecution": required,
        "preferredDuringSchedulingIgnoredDuringExecution": array(&preferred),
    }))
}

fn label_selector() -> Value {
    let labels = json!({"type": "object", "additionalProperties": {"type": "string"}});
    object(&json!({"matchExpressions": requirements(), "matchLabels": labels}))
}

fn requirements() -> Value {
    let string = json!({"type": "string"});
    array(&object(
        &json!({"key": string, "operator": string, "values": strings()}),
    ))
}

fn strings() -> Value {
    array(&json!({"type": "string"}))
}

fn array(items: &Value) -> Value {
    json!({"type": "array", "items": items})
}

fn object(properties: &Value) -> Value {
    json!({"type": "object", "properties": properties})
}

fn quantities() -> Value {
    json!({"type": "object", "additionalProperties": {
        "x-kubernetes-int-or-string": true,
        "pattern": r"^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?[0-9]+))?$",
    }})
}
