//! Reads a file of bbolt, the B+ tree in which etcd stores its database.
//!
//! The layout is version 2 of `go.etcd.io/bbolt` (`page.go`, `db.go`, `bucket.go`). Numbers have
//! the byte order of the host. The file may be corrupt, so every length and position is checked.

use std::{fs::File, hash::Hasher, io, os::unix::fs::FileExt, path::Path};

use fnv::FnvHasher;

const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;
/// The possible positions of the two meta pages. The second one is at the page size of the host
/// that created the file.
const META_OFFSETS: [u64; 4] = [0, 4096, 16_384, 65_536];
/// The size of a page header, of a branch or leaf element, and of a bucket header.
const HEADER_BYTES: usize = 16;
/// The size of the fields of a meta page that its checksum covers.
const META_BYTES: usize = 56;
const BRANCH: u16 = 1;
const LEAF: u16 = 2;
/// The limits beyond which a node counts as corrupt. A leaf can hold several of the largest jobs.
const MAX_NODE_BYTES: u32 = 512 * 1024 * 1024;
const MAX_DEPTH: usize = 32;

/// A range of bytes in the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Span {
    offset: u64,
    length: usize,
}

/// A key and its value.
pub(super) struct Entry<'e> {
    pub(super) key: &'e [u8],
    pub(super) value: &'e [u8],
    /// The position of the value.
    pub(super) span: Span,
}

/// An open file. It takes no lock, so etcd can keep running.
#[derive(Debug)]
pub(super) struct Bolt {
    file: File,
    page_size: u32,
}

/// The fields of a valid meta page.
struct Meta {
    transaction: u64,
    page_size: u32,
    root: u64,
}

/// Returns the error for a file that does not have the expected structure.
pub(super) fn corrupt(problem: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem.into())
}

// === impl Bolt ===

impl Bolt {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let page_size = newest_meta(&file)?.page_size;
        Ok(Self { file, page_size })
    }

    /// Returns the root node of a bucket, as of the latest transaction.
    pub(super) fn bucket(&self, name: &str) -> io::Result<Span> {
        let buckets = self.page(newest_meta(&self.file)?.root)?;
        let bucket = self.find(buckets, name)?;
        let bucket = bucket.ok_or_else(|| corrupt(format!("the bucket {name} is missing")))?;
        match u64::from_ne_bytes(field(&self.read(bucket)?, 0)?) {
            // The only node of a small bucket follows the header of that bucket.
            0 => Ok(Span {
                offset: bucket.offset + HEADER_BYTES as u64,
                length: bucket.length.saturating_sub(HEADER_BYTES),
            }),
            root => self.page(root),
        }
    }

    /// Returns the position of the value of `key`. Reads the whole bucket, which should be small.
    pub(super) fn find(&self, bucket: Span, key: &str) -> io::Result<Option<Span>> {
        let mut found = None;
        self.visit(bucket, |entry| {
            if entry.key == key.as_bytes() {
                found = Some(entry.span);
            }
            Ok(())
        })?;
        Ok(found)
    }

    /// Calls `visit` for each entry of a bucket, in the order of the keys.
    pub(super) fn visit(
        &self,
        bucket: Span,
        mut visit: impl FnMut(Entry<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut previous = Vec::new();
        self.descend(bucket, 0, &mut |entry| {
            if *entry.key <= *previous {
                return Err(corrupt("the keys are out of order"));
            }
            entry.key.clone_into(&mut previous);
            visit(entry)
        })
    }

    pub(super) fn read(&self, span: Span) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; span.length];
        self.file.read_exact_at(&mut bytes, span.offset)?;
        Ok(bytes)
    }

    fn descend(
        &self,
        span: Span,
        depth: usize,
        visit: &mut impl FnMut(Entry<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        let node = self.read(span)?;
        let kind = u16::from_ne_bytes(field(&node, 8)?);
        let count = u16::from_ne_bytes(field(&node, 10)?);
        if ![BRANCH, LEAF].contains(&kind) || depth > MAX_DEPTH || (depth > 0 && count == 0) {
            return Err(corrupt(format!("invalid node at byte {}", span.offset)));
        }
        for element in (1..=usize::from(count)).map(|number| number * HEADER_BYTES) {
            if kind == LEAF {
                visit(leaf_entry(&node, span, element)?)?;
            } else {
                let child = self.page(u64::from_ne_bytes(field(&node, element + 8)?))?;
                self.descend(child, depth + 1, visit)?;
            }
        }
        Ok(())
    }

    /// Returns the position of the node that begins on a page.
    fn page(&self, id: u64) -> io::Result<Span> {
        let invalid = || corrupt(format!("page {id} is invalid"));
        let offset = id.checked_mul(self.page_size.into()).ok_or_else(invalid)?;
        let length = HEADER_BYTES;
        let header = self.read(Span { offset, length })?;
        let pages = u32::from_ne_bytes(field(&header, 12)?).saturating_add(1);
        let length = pages.saturating_mul(self.page_size);
        if u64::from_ne_bytes(field(&header, 0)?) != id || length > MAX_NODE_BYTES {
            return Err(invalid());
        }
        let length = length as usize;
        Ok(Span { offset, length })
    }
}

/// Returns the entry that the element at position `element` of a leaf describes.
fn leaf_entry(node: &[u8], span: Span, element: usize) -> io::Result<Entry<'_>> {
    let number = |at| field(node, element + at).map(|bytes| u32::from_ne_bytes(bytes) as usize);
    let key_start = element + number(4)?;
    let value_start = key_start + number(8)?;
    let length = number(12)?;
    let key = node.get(key_start..value_start);
    let value = node.get(value_start..value_start + length);
    let outside = || corrupt(format!("invalid entry in the node at byte {}", span.offset));
    let (key, value) = key.zip(value).ok_or_else(outside)?;
    let offset = span.offset + value_start as u64;
    let span = Span { offset, length };
    Ok(Entry { key, value, span })
}

fn newest_meta(file: &File) -> io::Result<Meta> {
    let valid = META_OFFSETS.into_iter().filter_map(|at| meta(file, at));
    let newest = valid.max_by_key(|meta| meta.transaction);
    newest.ok_or_else(|| corrupt("the file has no valid header"))
}

fn meta(file: &File, offset: u64) -> Option<Meta> {
    let mut page = [0; HEADER_BYTES + META_BYTES + 8];
    file.read_exact_at(&mut page, offset).ok()?;
    let meta = &page[HEADER_BYTES..];
    let short = |at| field(meta, at).map(u32::from_ne_bytes).ok();
    let long = |at| field(meta, at).map(u64::from_ne_bytes).ok();
    let mut checksum = FnvHasher::default();
    checksum.write(&meta[..META_BYTES]);
    let page_size = short(8)?;
    let is_valid = short(0)? == MAGIC
        && short(4)? == VERSION
        && long(META_BYTES)? == checksum.finish()
        && [0, page_size.into()].contains(&offset);
    is_valid.then_some(Meta {
        transaction: long(48)?,
        page_size,
        root: long(16)?,
    })
}

/// Returns the `N` bytes at position `at`.
pub(super) fn field<const N: usize>(bytes: &[u8], at: usize) -> io::Result<[u8; N]> {
    let found = bytes.get(at..).and_then(<[u8]>::first_chunk);
    found.copied().ok_or_else(|| corrupt("a node is truncated"))
}
