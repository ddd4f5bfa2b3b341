//! Implements `Resource` for the custom resource types and builds their CRDs.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceColumnDefinition, CustomResourceDefinition, CustomResourceDefinitionNames,
    CustomResourceDefinitionSpec, CustomResourceDefinitionVersion, CustomResourceSubresourceStatus,
    CustomResourceSubresources, CustomResourceValidation,
};
use kube_core::{ObjectMeta, Resource};
use schemars::JsonSchema;
use serde_json::json;

use crate::schema::{self, SchemaError};

/// API group of Dapr's custom resources.
pub const GROUP: &str = "dapr.io";

/// Implements `Resource` for a namespaced type. The API group defaults to [`GROUP`].
macro_rules! resource {
    ($type:ident, $kind:literal, $plural:literal, $version:literal) => {
        $crate::resource::resource!($type, $kind, $plural, $version, $crate::resource::GROUP);
    };
    ($type:ident, $kind:literal, $plural:literal, $version:literal, $group:expr) => {
        impl ::kube_core::Resource for $type {
            type DynamicType = ();
            type Scope = ::kube_core::NamespaceResourceScope;

            fn kind(_: &()) -> ::std::borrow::Cow<'_, str> {
                $kind.into()
            }

            fn group(_: &()) -> ::std::borrow::Cow<'_, str> {
                $group.into()
            }

            fn version(_: &()) -> ::std::borrow::Cow<'_, str> {
                $version.into()
            }

            fn plural(_: &()) -> ::std::borrow::Cow<'_, str> {
                $plural.into()
            }

            fn meta(&self) -> &::kube_core::ObjectMeta {
                &self.metadata
            }

            fn meta_mut(&mut self) -> &mut ::kube_core::ObjectMeta {
                &mut self.metadata
            }
        }
    };
}
pub(crate) use resource;

/// Annotation that records which Trilby release a CRD belongs to.
pub const VERSION_ANNOTATION: &str = "trilby.dev/version";
/// Version of the CRDs: the Trilby release, and a revision. The operator replaces only older CRDs, so
/// raise the revision if a CRD changes before the release number does.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), ".1");

/// Name and JSON path of a column in `kubectl get` output.
pub(crate) type Column = (&'static str, &'static str);

/// Builds the CRD of a kind that has only one version. That version is both served and stored.
pub(crate) fn definition<K>(columns: &[Column]) -> Result<CustomResourceDefinition, SchemaError>
where
    K: Resource<DynamicType = ()> + JsonSchema,
{
    Ok(CustomResourceDefinition {
        metadata: ObjectMeta {
            name: Some(name::<K>()),
            labels: Some([("app.kubernetes.io/part-of".to_owned(), "dapr".to_owned())].into()),
            annotations: Some([(VERSION_ANNOTATION.to_owned(), VERSION.to_owned())].into()),
            ..ObjectMeta::default()
        },
        spec: CustomResourceDefinitionSpec {
            group: K::group(&()).into_owned(),
            names: names::<K>(),
            scope: "Namespaced".to_owned(),
            versions: vec![version::<K>(columns)?],
            ..CustomResourceDefinitionSpec::default()
        },
        ..CustomResourceDefinition::default()
    })
}

/// Returns the name of the CRD for `K`, such as `components.dapr.io`.
pub(crate) fn name<K: Resource<DynamicType = ()>>() -> String {
    format!("{}.{}", K::plural(&()), K::group(&()))
}

/// Builds the CRD version entry for `K`, and marks it as served and stored.
///
/// The status is a subresource, so that updates to the object and updates to its status never
/// overwrite each other.
pub(crate) fn version<K>(columns: &[Column]) -> Result<CustomResourceDefinitionVersion, SchemaError>
where
    K: Resource<DynamicType = ()> + JsonSchema,
{
    Ok(CustomResourceDefinitionVersion {
        name: K::version(&()).into_owned(),
        served: true,
        storage: true,
        additional_printer_columns: Some(self::columns(columns)),
        subresources: Some(CustomResourceSubresources {
            status: Some(CustomResourceSubresourceStatus(json!({}))),
            ..CustomResourceSubresources::default()
        }),
        schema: Some(CustomResourceValidation {
            open_api_v3_schema: Some(schema::structural::<K>(&K::kind(&()))?),
        }),
        ..CustomResourceDefinitionVersion::default()
    })
}

/// Returns the `kubectl get` columns of a kind: first the kind-specific columns in `own`, then the
/// columns that all kinds share.
///
/// The result includes `Age`, because Kubernetes omits that column once a CRD defines its own
/// columns.
fn columns(own: &[Column]) -> Vec<CustomResourceColumnDefinition> {
    let valid = ("Valid", ".status.conditions[?(@.type==\"Valid\")].status");
    let ready = ("Ready", ".status.conditions[?(@.type==\"Ready\")].status");
    let own = own.iter().copied().chain([valid, ready]);
    let mut columns: Vec<_> = own
        .map(|(name, path)| column(name, "string", path))
        .collect();
    let failed = ".status.conditions[?(@.status!=\"True\")]";
    columns.push(column("Problem", "string", &format!("{failed}.reason")));
    columns.push(column("Age", "date", ".metadata.creationTimestamp"));
    columns.push(CustomResourceColumnDefinition {
        priority: Some(1),
        ..column("Message", "string", &format!("{failed}.message"))
    });
    columns
}

/// Replaces the `kubectl get` columns of a CRD. Each column has a name, a type and a JSON path.
pub(crate) fn set_columns(
    definition: &mut CustomResourceDefinition,
    columns: &[(&str, &str, &str)],
) {
    let columns = columns
        .iter()
        .map(|(name, type_, path)| column(name, type_, path));
    for version in &mut definition.spec.versions {
        version.additional_printer_columns = Some(columns.clone().collect());
    }
}

fn column(name: &str, type_: &str, path: &str) -> CustomResourceColumnDefinition {
    CustomResourceColumnDefinition {
        name: name.to_owned(),
        type_: type_.to_owned(),
        json_path: path.to_owned(),
        ..CustomResourceColumnDefinition::default()
    }
}

fn names<K: Resource<DynamicType = ()>>() -> CustomResourceDefinitionNames {
    let kind = K::kind(&());
    CustomResourceDefinitionNames {
        list_kind: Some(format!("{kind}List")),
        plural: K::plural(&()).into_owned(),
        singular: Some(kind.to_lowercase()),
        kind: kind.into_owned(),
        ..CustomResourceDefinitionNames::default()
    }
}
