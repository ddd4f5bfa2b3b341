//! Takes over Service fields from previous field managers.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;

/// The operator's field manager name for server-side apply.
pub const FIELD_MANAGER: &str = "dapr-operator";

/// Name and operation of each previous field manager: Dapr's operator and the shared instance
/// controller. The shared instance controller is a previous manager if an app has switched from a
/// shared instance to sidecars.
const FORMER_MANAGERS: [(&str, &str); 2] = [("operator", "Update"), ("trilby-shared", "Apply")];

/// Returns a copy of `entries` in which the operator replaces the previous field managers. Returns
/// `None` if no entry belongs to a previous field manager.
///
/// Server-side apply removes only fields that the same manager applied before. Without this
/// takeover, a port written by a previous manager would never be removed.
pub fn adopted_fields(entries: &[ManagedFieldsEntry]) -> Option<Vec<ManagedFieldsEntry>> {
    let mut entries = entries.to_vec();
    let mut former = entries
        .iter_mut()
        .filter(|entry| is_former(entry))
        .peekable();
    former.peek()?;
    for entry in former {
        entry.manager = Some(FIELD_MANAGER.to_owned());
        entry.operation = Some("Apply".to_owned());
    }
    Some(entries)
}

fn is_former(entry: &ManagedFieldsEntry) -> bool {
    let writer = entry.manager.as_deref().zip(entry.operation.as_deref());
    writer.is_some_and(|writer| FORMER_MANAGERS.contains(&writer))
        && entry.subresource.as_deref().unwrap_or_default().is_empty()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn entry(manager: &str, operation: &str, subresource: Option<&str>) -> ManagedFieldsEntry {
        ManagedFieldsEntry {
            manager: Some(manager.to_owned()),
            operation: Some(operation.to_owned()),
            subresource: subresource.map(str::to_owned),
            ..ManagedFieldsEntry::default()
        }
    }

    #[rstest]
    #[case(entry("operator", "Update", None), true)]
    #[case(entry("trilby-shared", "Apply", None), true)]
    #[case(entry("operator", "Apply", None), false)]
    #[case(entry("operator", "Update", Some("status")), false)]
    #[case(entry(FIELD_MANAGER, "Apply", None), false)]
    fn adopts_fields_of_former_managers(
        #[case] candidate: ManagedFieldsEntry,
        #[case] expected: bool,
    ) {
        let other = entry("kubectl", "Update", None);
        let entries = vec![other.clone(), entry(FIELD_MANAGER, "Apply", None)];
        assert_eq!(
            adopted_fields(&[other, candidate]),
            expected.then_some(entries)
        );
    }
}
