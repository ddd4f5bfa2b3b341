use anyhow::{Context, Result};
use std::path::{Path, PathBuf};

/// The locations of the source files and the installed programs of one checkout.
#[derive(Clone, Debug)]
pub struct Checkout {
    root: PathBuf,
}

impl Checkout {
    /// Opens the checkout whose root is `workspace`.
    ///
    /// # Errors
    /// Fails if `workspace` does not exist.
    pub fn new(workspace: &Path) -> Result<Self> {
        let root = workspace
            .canonicalize()
            .with_context(|| format!("failed to open the checkout {}", workspace.display()))?;
        Ok(Self { root })
    }

    /// Returns the canonical path of the checkout's root.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the path of a file in the checkout.
    pub fn source(&self, file: &str) -> PathBuf {
        self.root.join(file)
    }

    /// Returns the directory of the external binaries.
    pub fn bin(&self) -> PathBuf {
        self.source(".cache/bin")
    }
}
