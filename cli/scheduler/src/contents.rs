//! Reads a backup file, and selects the jobs to restore.

use std::{
    collections::BTreeSet,
    fs::File,
    io::BufReader,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail, ensure};
use trilby_proto::backup::v1::Job;
use trilby_scheduler_backup::format::{Checksum, Decoder, Header, fingerprint};
use trilby_scheduler_core::name::namespace_and_target;

use crate::progress;

/// Maximum number of namespaces that an error message lists.
const MAX_LISTED: usize = 20;

/// A verified backup, and the namespaces that the user wants from it.
pub(crate) struct Contents {
    path: PathBuf,
    checksum: Checksum,
    pub(crate) header: Header,
    /// If empty, all namespaces are selected.
    pub(crate) namespaces: BTreeSet<String>,
    /// The namespaces of the backup that are not selected.
    pub(crate) skipped: BTreeSet<String>,
    /// The number of jobs in the selected namespaces.
    pub(crate) jobs: u64,
}

// === impl Contents ===

impl Contents {
    /// Reads the whole file, and verifies its checksum. Fails if the backup has no jobs in one of the
    /// `namespaces`, which is probably a typo.
    pub(crate) fn verify(path: &Path, namespaces: BTreeSet<String>) -> Result<Self> {
        let file = open(path)?;
        let bar = progress::bar("Verifying the file", file.metadata()?.len());
        let decoder = Decoder::new(BufReader::new(bar.wrap_read(file)));
        let mut decoder = decoder.with_context(|| failure(path))?;
        let mut contents = Self {
            path: path.to_owned(),
            checksum: Checksum::default(),
            header: decoder.header().clone(),
            namespaces,
            skipped: BTreeSet::new(),
            jobs: 0,
        };
        let mut present = BTreeSet::new();
        for job in &mut decoder {
            present.insert(namespace(&job).to_owned());
            contents.jobs += u64::from(contents.includes(&job));
        }
        contents.checksum = decoder.finish().with_context(|| failure(path))?;
        if let Some(missing) = contents.namespaces.difference(&present).next() {
            let present: Vec<_> = present.iter().take(MAX_LISTED).cloned().collect();
            bail!(
                "the backup has no jobs in namespace {missing}; its namespaces include: {}",
                present.join(", ")
            );
        }
        if !contents.namespaces.is_empty() {
            contents.skipped = &present - &contents.namespaces;
        }
        Ok(contents)
    }

    /// Returns true if the job is in a selected namespace.
    pub(crate) fn includes(&self, job: &Job) -> bool {
        self.namespaces.is_empty() || self.namespaces.contains(namespace(job))
    }

    /// Returns a short text that identifies the backup, regardless of the file's name.
    pub(crate) fn fingerprint(&self) -> String {
        fingerprint(&self.checksum)
    }

    /// Opens the file again. Pass the decoder to [`Self::check_unchanged`] afterward.
    pub(crate) fn reopen(&self) -> Result<Decoder<BufReader<File>>> {
        Decoder::new(BufReader::new(open(&self.path)?)).with_context(|| failure(&self.path))
    }

    /// Checks that a later read of the file returned the same jobs as the first.
    pub(crate) fn check_unchanged(&self, decoder: Decoder<BufReader<File>>) -> Result<()> {
        let checksum = decoder.finish().with_context(|| failure(&self.path))?;
        let path = self.path.display();
        ensure!(
            checksum == self.checksum,
            "{path} changed during the restore"
        );
        Ok(())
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
