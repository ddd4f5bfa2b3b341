//! Follows the chain of secret stores from which a Component gets its secrets.

use trilby_model::Kind;

use crate::guards::is_secret_store;
use crate::resource::Resource;
use crate::secrets::foreign_store;

/// Maximum length of a chain of secret stores that get their credentials from each other. A longer
/// chain counts as a cycle.
const MAX_SECRET_STORES: usize = 8;

/// Returns the secret stores among `components` that daprd must load before `component`, or `None` if
/// one is missing. daprd starts without a Component that waits for a store (Dapr:
/// `pkg/runtime/processor`).
pub(crate) fn secret_stores<'a>(
    component: &Resource,
    components: &[&'a Resource],
) -> Option<Vec<&'a Resource>> {
    let mut stores = Vec::new();
    let mut object = component.to_value();
    while let Some(name) = foreign_store(Kind::Component, &object) {
        let store = *components.iter().find(|store| store.name() == name)?;
        object = store.to_value();
        if !is_secret_store(&object["spec"]) || stores.len() == MAX_SECRET_STORES {
            return None;
        }
        stores.push(store);
    }
    Some(stores)
}
