//! The places of a testbed's files.

use std::path::{Path, PathBuf};

use crate::node::Node;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Directories<'d> {
    pub(crate) work: &'d Path,
    pub(crate) logs: &'d Path,
}

impl Directories<'_> {
    pub(crate) fn log(self, name: &str) -> PathBuf {
        self.logs.join(format!("{name}.log"))
    }

    pub(crate) fn volume(self, node: Node) -> PathBuf {
        self.work.join(format!("{node}-data"))
    }
}
