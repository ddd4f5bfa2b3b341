//! Image layers. File order, timestamps and owners are fixed, so equal contents yield equal
//! digests.

use crate::files;
use anyhow::Result;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fmt::{self, Debug, Formatter};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tar::{Builder, EntryType, Header};

/// World-writable directories. `dapr init` mounts a volume at `var/lock`, and the volume inherits
/// the directory's permissions.
const WRITABLE: [&str; 2] = ["tmp", "var/lock"];

/// System files that binaries expect: the user and group databases and the name lookup
/// configuration.
const SYSTEM_FILES: [(&str, &str); 3] = [
    (
        "etc/passwd",
        "root:x:0:0:root:/root:/sbin/nologin\nnonroot:x:65532:65532:nonroot:/tmp:/sbin/nologin\n",
    ),
    ("etc/group", "root:x:0:\nnonroot:x:65532:\n"),
    ("etc/nsswitch.conf", "hosts: files dns\n"),
];

/// An uncompressed image layer. Clones share the contents.
#[derive(Clone)]
pub struct Layer {
    pub(super) tar: Arc<Vec<u8>>,
    /// SHA-256 of the tar archive, in hex digits.
    pub(super) digest: String,
}

/// The files of a layer under construction. Paths are relative to the image's root directory.
#[derive(Debug, Default)]
pub struct Tree(BTreeMap<PathBuf, Node>);

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Node {
    Directory { mode: u32 },
    File { mode: u32, data: Vec<u8> },
    Symlink { target: PathBuf },
}

// === impl Layer ===

impl Layer {
    /// Returns the layer's path in an image archive.
    pub(super) fn path(&self) -> String {
        format!("{}/layer.tar", self.digest)
    }
}

impl Debug for Layer {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Layer").field(&self.digest).finish()
    }
}

// === impl Tree ===

impl Tree {
    /// Returns the files that every image needs: the user and group databases, the name lookup
    /// configuration and the writable directories.
    pub fn system() -> Self {
        let mut tree = Self::default();
        for folder in WRITABLE {
            tree.insert(folder, Node::Directory { mode: 0o1777 });
        }
        for (path, text) in SYSTEM_FILES {
            tree.write(path, text.into());
        }
        tree
    }

    /// Adds the host's file `source` as an executable file at `path`.
    ///
    /// # Errors
    /// Fails if `source` cannot be read.
    pub fn copy(&mut self, source: &Path, path: impl AsRef<Path>) -> Result<()> {
        let data = files::read(source)?;
        self.insert(path, Node::File { mode: 0o755, data });
        Ok(())
    }

    /// Adds a file that is not executable.
    pub(crate) fn write(&mut self, path: impl AsRef<Path>, data: Vec<u8>) {
        self.insert(path, Node::File { mode: 0o644, data });
    }

    /// Adds a file system entry at `path`, along with any missing parent directories.
    pub(crate) fn insert(&mut self, path: impl AsRef<Path>, node: Node) {
        let path = path.as_ref();
        let parents = path.ancestors().skip(1);
        for parent in parents.filter(|parent| parent.file_name().is_some()) {
            let directory = Node::Directory { mode: 0o755 };
            self.0.entry(parent.to_owned()).or_insert(directory);
        }
        self.0.insert(path.to_owned(), node);
    }

    /// Packs the files into a layer.
    ///
    /// # Errors
    /// Fails if a path is absolute or contains `..`.
    pub fn into_layer(self) -> Result<Layer> {
        let mut tar = Builder::new(Vec::new());
        for (path, node) in self.0 {
            match node {
                Node::Directory { mode } => {
                    tar.append_data(&mut header(EntryType::Directory, mode), path, io::empty())?;
                }
                Node::File { mode, data } => append_file(&mut tar, &path, mode, &data)?,
                Node::Symlink { target } => {
                    tar.append_link(&mut header(EntryType::Symlink, 0o777), path, target)?;
                }
            }
        }
        let tar = tar.into_inner()?;
        Ok(Layer {
            digest: hex::encode(Sha256::digest(&tar)),
            tar: Arc::new(tar),
        })
    }
}

pub(super) fn append_file(
    tar: &mut Builder<impl Write>,
    path: &Path,
    mode: u32,
    data: &[u8],
) -> Result<()> {
    let mut header = header(EntryType::Regular, mode);
    header.set_size(u64::try_from(data.len())?);
    Ok(tar.append_data(&mut header, path, data)?)
}

/// Returns a tar header for an empty entry. The owner is the root user, and the modification time
/// is 0.
fn header(kind: EntryType, mode: u32) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_size(0);
    header.set_mtime(0);
    header.set_uid(0);
    header.set_gid(0);
    header
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adds_missing_parents_and_keeps_existing_modes() {
        let mut tree = Tree::system();
        tree.write("tmp/a/b", Vec::new());
        assert_eq!(tree.0[Path::new("tmp")], Node::Directory { mode: 0o1777 });
        assert_eq!(tree.0[Path::new("tmp/a")], Node::Directory { mode: 0o755 });
    }
}
