//! Executes the plan for a Service against the API server.

use k8s_openapi::api::core::v1::Service;
use kube::api::{DeleteParams, Patch, PatchParams, Preconditions};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use trilby_k8s::is_missing;
use trilby_model::{NamespacedName, managed_fields::with_spec_of};
use trilby_operator_core::service::{
    FIELD_MANAGER, ServicePlan, adopted_fields, is_operator_managed,
};

use crate::metrics::Metrics;

/// The applied Service and its resulting resource version.
pub(super) type Applied = (Box<Service>, Option<String>);

/// Executes a plan. Returns the key together with the result.
pub(super) async fn apply(
    client: Client,
    metrics: Metrics,
    key: NamespacedName,
    plan: ServicePlan,
) -> (NamespacedName, Result<Option<Applied>, kube::Error>) {
    let api = Api::namespaced(client, &key.namespace);
    let result = match plan {
        ServicePlan::Keep => Ok(None),
        ServicePlan::Apply(service) => write(&api, &metrics, &key, service).await,
        ServicePlan::Delete { uid, app_id } => {
            let deleted = delete(&api, &metrics, &key, uid, &app_id).await;
            deleted.map(|()| None)
        }
    };
    (key, result)
}

/// Writes a Service with server-side apply. The existing Service is read first. It might not be
/// managed by this operator, or Dapr's operator might own some of its fields.
async fn write(
    api: &Api<Service>,
    metrics: &Metrics,
    key: &NamespacedName,
    service: Box<Service>,
) -> Result<Option<Applied>, kube::Error> {
    let existing = api.get_opt(&key.name).await?;
    if let Some(existing) = &existing {
        if !is_operator_managed(existing) {
            return Ok(None);
        }
        adopt(api, existing).await?;
    }
    let params = PatchParams::apply(FIELD_MANAGER).force();
    let patch = Patch::Apply(&service);
    let applied = api.patch(&key.name, &params, &patch).await?;
    tracing::info!("applied Service");
    let app_id = service.annotations().get(trilby_model::APP_ID);
    let app_id = app_id.map_or("", String::as_str);
    if existing.is_some() {
        metrics.updated.count(app_id);
    } else {
        metrics.created.count(app_id);
    }
    Ok(Some((service, applied.metadata.resource_version)))
}

async fn adopt(api: &Api<Service>, existing: &Service) -> Result<(), kube::Error> {
    let metadata = &existing.metadata;
    let entries = metadata.managed_fields.as_deref().unwrap_or_default();
    // The operator sets an owner on each Service, so one without owners was restored from a backup.
    let entries = match existing.owner_references() {
        [] => with_spec_of(FIELD_MANAGER, entries).or_else(|| adopted_fields(entries)),
        _ => adopted_fields(entries),
    };
    if let (Some(entries), Some(name)) = (entries, &metadata.name) {
        let version = &metadata.resource_version;
        let patch = json!({"metadata": {"resourceVersion": version, "managedFields": entries}});
        api.patch(name, &PatchParams::default(), &Patch::Merge(patch))
            .await?;
    }
    Ok(())
}

async fn delete(
    api: &Api<Service>,
    metrics: &Metrics,
    key: &NamespacedName,
    uid: String,
    app_id: &str,
) -> Result<(), kube::Error> {
    let params = DeleteParams::default().preconditions(Preconditions {
        uid: Some(uid),
        resource_version: None,
    });
    match api.delete(&key.name, &params).await {
        Ok(_) => {
            tracing::info!("deleted Service that no workload needs");
            metrics.deleted.count(app_id);
            Ok(())
        }
        Err(error) if is_missing(&error) => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::Value;
    use trilby_k8s::testing::{Script, scripted_api};

    use super::*;

    async fn apply_to(script: &Script, plan: ServicePlan) -> Option<Applied> {
        let key = NamespacedName::new("shop", "checkout-dapr");
        let (_, result) = apply(script.client(), Metrics::default(), key, plan).await;
        result.unwrap()
    }

    fn managed(managed_fields: &Value) -> Value {
        json!({"metadata": {
            "name": "checkout-dapr",
            "resourceVersion": "7",
            "labels": {"dapr.io/enabled": "true"},
            "annotations": {"dapr.io/app-id": "checkout"},
            "managedFields": managed_fields,
        }})
    }

    const APPLY: &str = "PATCH application/apply-patch+yaml dapr-operator";
    const MERGE: &str = "PATCH application/merge-patch+json";

    #[rstest]
    #[case::new(None, &["GET", APPLY])]
    #[case::managed(Some(managed(&json!([]))), &["GET", APPLY])]
    #[case::not_managed(Some(json!({"metadata": {"name": "checkout-dapr"}})), &["GET"])]
    #[case::former(
        Some(managed(&json!([{"manager": "operator", "operation": "Update"}]))),
        &["GET", MERGE, APPLY]
    )]
    #[case::restored(
        Some(managed(&json!([{"manager": "velero", "fieldsV1": {"f:spec": {}}}]))),
        &["GET", MERGE, APPLY]
    )]
    #[tokio::test]
    async fn reads_existing_service_before_applying(
        #[case] existing: Option<Value>,
        #[case] expected: &[&str],
    ) {
        let script = scripted_api(move |method, _| match (method, &existing) {
            ("GET", None) => (
                404,
                json!({"kind": "Status", "code": 404, "reason": "NotFound"}),
            ),
            ("GET", Some(existing)) => (200, existing.clone()),
            _ => (200, json!({"metadata": {"name": "checkout-dapr"}})),
        });
        apply_to(&script, ServicePlan::Apply(Box::default())).await;
        assert_eq!(script.calls(), expected);
    }

    #[tokio::test]
    async fn deletes_service_with_uid_precondition() {
        let script = scripted_api(|_, _| (200, json!({"kind": "Status", "status": "Success"})));
        let uid = "seen".to_owned();
        let app_id = "checkout".to_owned();
        apply_to(&script, ServicePlan::Delete { uid, app_id }).await;
        assert_eq!(script.bodies()[0]["preconditions"]["uid"], "seen");
    }
}
