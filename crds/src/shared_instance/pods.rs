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
        },
        "x-kubernetes-preserve-unknown-fields": true,
    }})
}

fn quantities() -> Value {
    json!({"type": "object", "additionalProperties": {
        "x-kubernetes-int-or-string": true,
        "pattern": r"^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?[0-9]+))?$",
    }})
}
