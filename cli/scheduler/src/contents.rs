//! Reads a backup file, and selects the jobs to restore.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::BufReader,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail, ensure};
use jiff::Timestamp;
use trilby_proto::backup::v1::Job;
use trilby_scheduler_backup::format::{Checksum, Decoder};
use trilby_scheduler_core::{name::namespace_and_target, restore::is_workflow_step, usage::size};

use crate::progress;

/// Maximum number of namespaces that an error message lists.
const MAX_LISTED: usize = 20;

/// The jobs of a backup that the user wants. The default is all jobs.
#[derive(Default)]
pub(crate) struct Selection {
    /// If empty, all namespaces are selected.
    pub(crate) namespaces: BTreeSet<String>,
    pub(crate) skips_workflow_steps: bool,
}

/// A description of the selected jobs in a verified backup.
pub(crate) struct Contents {
    path: PathBuf,
    checksum: Checksum,
    pub(crate) selection: Selection,
    pub(crate) time: Timestamp,
    /// The number of selected jobs in each namespace.
    pub(crate) namespaces: BTreeMap<String, u64>,
    /// The total size of the selected jobs.
    pub(crate) bytes: u64,
    /// The number of workflow steps in the selected namespaces, even if they are skipped.
    pub(crate) workflow_steps: u64,
}

// === impl Selection ===

impl Selection {
    pub(crate) fn includes(&self, job: &Job) -> bool {
        self.includes_namespace_of(job)
            && !(self.skips_workflow_steps && is_workflow_step(&job.name))
    }

    fn includes_namespace_of(&self, job: &Job) -> bool {
        self.namespaces.is_empty() || self.namespaces.contains(namespace(job))
    }

    /// Fails if a selected namespace is not `present` in the backup, which is probably a typo.
    fn check(&self, present: &BTreeSet<String>) -> Result<()> {
        if let Some(missing) = self.namespaces.difference(present).next() {
            let present: Vec<_> = present.iter().take(MAX_LISTED).cloned().collect();
            bail!(
                "the backup has no jobs in namespace {missing}; its namespaces include: {}",
                present.join(", ")
            );
        }
        Ok(())
    }

    /// Returns the flags that make this selection.
    fn flags(&self) -> Vec<String> {
        let namespaces = self.namespaces.iter();
        let namespaces = namespaces.map(|name| format!("--only-namespace={name}"));
        let steps = self.skips_workflow_steps.then_some("--workflow-steps=skip");
        namespaces.chain(steps.map(str::to_owned)).collect()
    }
}

// === impl Contents ===

impl Contents {
    /// Reads the whole file, and verifies its checksum.
    pub(crate) fn verify(path: &Path, selection: Selection) -> Result<Self> {
        let file = open(path)?;
        let bar = progress::bar("Verifying the file", file.metadata()?.len());
        let decoder = Decoder::new(BufReader::new(bar.wrap_read(file)));
        let mut decoder = decoder.with_context(|| failure(path))?;
        let mut contents = Self {
            path: path.to_owned(),
            checksum: Checksum::default(),
            selection,
            time: decoder.time(),
            namespaces: BTreeMap::new(),
            bytes: 0,
            workflow_steps: 0,
        };
        let mut present = BTreeSet::new();
        for job in &mut decoder {
            present.insert(namespace(&job).to_owned());
            contents.count(&job);
        }
        contents.checksum = decoder.finish().with_context(|| failure(path))?;
        contents.selection.check(&present)?;
        Ok(contents)
    }

    /// Returns the number of selected jobs.
    pub(crate) fn jobs(&self) -> u64 {
        self.namespaces.values().sum()
    }

    /// Returns text that identifies the backup and the selection, regardless of the file's name.
    pub(crate) fn source(&self) -> String {
        let digits = self.checksum[..4].iter().map(|byte| format!("{byte:02x}"));
        let mut details = self.selection.flags();
        details.insert(
            0,
            format!("checksum {}", digits.collect::<Vec<_>>().concat()),
        );
        format!("the backup of {} ({})", self.time, details.join(", "))
    }

    /// Opens the file again. Pass the decoder to [`Self::check_unchanged`] afterward.
    pub(crate) fn reopen(&self) -> Result<Decoder<BufReader<File>>> {
        Decoder::new(BufReader::new(open(&self.path)?)).with_context(|| failure(&self.path))
    }

    /// Checks that the second read of the file returned the same jobs as the first.
    pub(crate) fn check_unchanged(&self, decoder: Decoder<BufReader<File>>) -> Result<()> {
        let checksum = decoder.finish().with_context(|| failure(&self.path))?;
        let path = self.path.display();
        ensure!(
            checksum == self.checksum,
            "{path} changed during the restore"
        );
        Ok(())
    }

    fn count(&mut self, job: &Job) {
        if self.selection.includes_namespace_of(job) && is_workflow_step(&job.name) {
            self.workflow_steps += 1;
        }
        if self.selection.includes(job) {
            *self
                .namespaces
                .entry(namespace(job).to_owned())
                .or_default() += 1;
            self.bytes += size(&job.name, &job.record) as u64;
        }
    }
}

fn open(path: &Path) -> Result<File> {
    // A pipe could be read only once, and opening one can block.
    let metadata = path.metadata().with_context(|| failure(path))?;
    ensure!(metadata.is_file(), "{}: not a regular file", failure(path));
    File::open(path).with_context(|| failure(path))
}

fn failure(path: &Path) -> String {
    format!("failed to read {}", path.display())
}

fn namespace(job: &Job) -> &str {
    namespace_and_target(&job.name).0
}
