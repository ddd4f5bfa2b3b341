//! Reads the file of `--reused-workflow-ids`, and finds its entries that match no workflow.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use trilby_scheduler_core::restore::plan::Decision;

use crate::flags::RestoreFlags;

/// Maximum number of entries that a refusal names.
const MAX_EXAMPLES: usize = 10;

/// The workflow instances in the first column of the file.
#[derive(Clone)]
pub(super) struct ReusedList {
    pub(super) path: String,
    /// The line of each instance.
    lines: BTreeMap<String, usize>,
}

// === impl ReusedList ===

impl ReusedList {
    /// Reads the file, if the flag names one.
    pub(super) fn read(flags: &RestoreFlags) -> Result<Option<Self>> {
        let path = match flags.reused_workflow_ids.as_deref() {
            None | Some("none" | "all") => return Ok(None),
            Some(path) => path.to_owned(),
        };
        let text = trilby_files::read(&path).with_context(|| {
            format!("failed to read --reused-workflow-ids={path}; pass none, all or a file")
        })?;
        let is_instance = |column: &str| column.split('/').count() == 3;
        let mut lines = BTreeMap::new();
        let rows = (1..).zip(text.lines().flat_map(|line| line.split('\r')));
        for (number, row) in rows.filter(|(_, row)| !row.trim().is_empty()) {
            let mut columns = row.trim().split('\t');
            let instance = columns.next().unwrap_or_default().trim();
            ensure!(
                is_instance(instance) && !columns.any(is_instance),
                "{path}: line {number} is {row:?}; write one workflow per line as \
                 NAMESPACE/APP_ID/INSTANCE_ID, as --list-workflows does"
            );
            lines.entry(instance.to_owned()).or_insert(number);
        }
        Ok(Some(Self { path, lines }))
    }

    pub(super) fn instances(&self) -> BTreeSet<String> {
        self.lines.keys().cloned().collect()
    }

    /// Removes the instance to which a job belongs.
    pub(super) fn remove(&mut self, decision: &Decision) {
        if let Some(reminder) = &decision.reminder {
            self.lines.remove(&reminder.instance);
        }
    }

    /// Returns the refusal for the entries that remain after the comparison, which has not covered
    /// the `skipped` namespaces.
    pub(super) fn refusal(&self, skipped: &BTreeSet<String>) -> Option<String> {
        let is_selected =
            |instance: &str| !skipped.contains(instance.split('/').next().unwrap_or_default());
        let entries = self
            .lines
            .iter()
            .filter(|(instance, _)| is_selected(instance));
        let mut entries: Vec<_> = entries.map(|(instance, line)| (line, instance)).collect();
        entries.sort_unstable();
        let examples = entries.iter().take(MAX_EXAMPLES);
        let examples = examples.map(|(line, instance)| format!("  line {line}: {instance:?}"));
        let examples = examples.collect::<Vec<_>>().join("\n");
        (!entries.is_empty()).then(|| {
            format!(
                "{} has entries that match no workflow with reminders ({} in total):\n{examples}\n\
                 The reminders of a misspelled workflow would be restored. Correct or remove these \
                 lines, and separate columns with tabs. --list-workflows=FILE writes the valid \
                 entries.",
                self.path,
                entries.len()
            )
        })
    }
}
