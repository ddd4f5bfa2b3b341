//! A log file with size-based rotation. Existing log rotation crates would add a dependency on
//! `chrono`, although Trilby already uses `jiff` for dates.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use flate2::{Compression, write::GzEncoder};
use jiff::Timestamp;

use super::error::LogError;
use crate::Flags;

const MB: u64 = 1024 * 1024;
/// Default size at which a log file is rotated, in bytes. Applies if `--log-file-max-size` is unset
/// but another rotation flag is set.
const DEFAULT_SIZE: u64 = 100 * MB;
const DAY: Duration = Duration::from_hours(24);
/// Timestamp format in the names of rotated files. It sorts chronologically and is valid in file
/// names on all platforms.
const ROTATED_TIME_FORMAT: &str = "%Y-%m-%dT%H-%M-%S.%3f";

/// Log rotation settings. A limit of 0 means unlimited.
#[derive(Clone, Copy, Debug, Default)]
struct Limits {
    bytes: u64,
    backups: usize,
    age: Duration,
    gzip: bool,
}

/// A log file that is opened for appending and rotated according to its [`Limits`].
#[derive(Debug)]
pub(super) struct LogFile {
    path: PathBuf,
    file: File,
    written: u64,
    limits: Limits,
}

// === impl Limits ===

impl Limits {
    fn read(flags: &Flags) -> Result<Self, LogError> {
        let gzip = match &*flags.log_file_compression {
            "" | "none" => false,
            "gzip" => true,
            other => return Err(LogError::Compression(other.to_owned())),
        };
        let size = number("--log-file-max-size", &flags.log_file_max_size)?;
        let backups = number("--log-file-max-backups", &flags.log_file_max_backups)?;
        let days = number("--log-file-max-age", &flags.log_file_max_age)?;
        let limited = gzip || backups.is_some() || days.is_some();
        Ok(Self {
            bytes: size.map_or(if limited { DEFAULT_SIZE } else { 0 }, |megabytes| {
                u64::from(megabytes) * MB
            }),
            backups: backups.unwrap_or_default() as usize,
            age: DAY * days.unwrap_or_default(),
            gzip,
        })
    }
}

fn number(flag: &'static str, value: &str) -> Result<Option<u32>, LogError> {
    let invalid = |_| LogError::Number {
        flag,
        value: value.to_owned(),
    };
    if value.is_empty() {
        return Ok(None);
    }
    value.parse().map(Some).map_err(invalid)
}

// === impl LogFile ===

impl LogFile {
    pub(super) fn open(path: &Path, flags: &Flags) -> Result<Self, LogError> {
        let limits = Limits::read(flags)?;
        let opened = append(path).and_then(|file| Ok((file.metadata()?.len(), file)));
        let (written, file) = opened.map_err(|source| LogError::File {
            path: path.display().to_string(),
            source,
        })?;
        Ok(Self {
            path: path.to_owned(),
            file,
            written,
            limits,
        })
    }

    fn rotate(&mut self) -> io::Result<()> {
        let time = Timestamp::now().strftime(ROTATED_TIME_FORMAT).to_string();
        let rotated = self.path.with_file_name(format!("{}{time}", self.prefix()));
        fs::rename(&self.path, &rotated)?;
        self.file = append(&self.path)?;
        self.written = 0;
        if self.limits.gzip {
            compress(&rotated)?;
        }
        self.remove_old()
    }

    /// Returns the file name prefix of rotated files.
    fn prefix(&self) -> String {
        let name = self.path.file_name().unwrap_or_default();
        format!("{}.", name.to_string_lossy())
    }

    fn remove_old(&self) -> io::Result<()> {
        let prefix = self.prefix();
        let folder = self
            .path
            .parent()
            .filter(|parent| !parent.as_os_str().is_empty());
        let entries = fs::read_dir(folder.unwrap_or(Path::new(".")))?;
        let is_rotated = |name: &str| name.strip_prefix(&prefix).is_some_and(is_time);
        let mut rotated: Vec<PathBuf> = entries
            .filter_map(|entry| Some(entry.ok()?.path()))
            .filter(|path| {
                path.file_name()
                    .is_some_and(|name| is_rotated(&name.to_string_lossy()))
            })
            .collect();
        rotated.sort_unstable_by(|one, other| other.cmp(one));
        for (newer, path) in rotated.iter().enumerate() {
            if self.is_too_many(newer) || self.is_too_old(path) {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    fn is_too_many(&self, newer: usize) -> bool {
        self.limits.backups > 0 && newer >= self.limits.backups
    }

    fn is_too_old(&self, path: &Path) -> bool {
        let modified = fs::metadata(path).and_then(|metadata| metadata.modified());
        let age = modified
            .ok()
            .and_then(|time| SystemTime::now().duration_since(time).ok());
        !self.limits.age.is_zero() && age.is_some_and(|age| age > self.limits.age)
    }
}

impl Write for LogFile {
    /// Appends a line, rotating the file first if needed. If rotation fails, the file keeps growing
    /// so that no line is lost.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let limit = self.limits.bytes;
        if limit > 0 && self.written > 0 && self.written + line.len() as u64 > limit {
            // Logging the error would deadlock, because the logger holds the lock of this file.
            let _ = self.rotate();
        }
        let written = self.file.write(line)?;
        self.written += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

fn append(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(path)
}

fn compress(path: &Path) -> io::Result<()> {
    let mut name = path.as_os_str().to_owned();
    name.push(".gz");
    let mut archive = GzEncoder::new(File::create(name)?, Compression::default());
    io::copy(&mut File::open(path)?, &mut archive)?;
    archive.finish()?;
    fs::remove_file(path)
}

fn is_time(name: &str) -> bool {
    let time = name.strip_suffix(".gz").unwrap_or(name);
    jiff::civil::DateTime::strptime("%Y-%m-%dT%H-%M-%S%.f", time).is_ok()
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use clap::Parser;
    use flate2::read::GzDecoder;

    use super::*;

    #[derive(Parser)]
    struct Options {
        #[command(flatten)]
        flags: Flags,
    }

    fn flags(words: &[&str]) -> Flags {
        Options::parse_from([&["x"], words].concat()).flags
    }

    fn names(folder: &Path) -> Vec<String> {
        let entries = fs::read_dir(folder).unwrap();
        let mut names: Vec<String> = entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort_unstable();
        names
    }

    #[test]
    fn rotates_full_file_and_keeps_only_newest_backups() {
        let folder = tempfile::tempdir().unwrap();
        let flags = flags(&["--log-file-max-backups=1", "--log-file-compression=gzip"]);
        let mut log = LogFile::open(&folder.path().join("log"), &flags).unwrap();
        assert_eq!(log.limits.bytes, DEFAULT_SIZE);
        log.limits.bytes = 8;
        fs::write(folder.path().join("log.unrelated"), "").unwrap();
        for line in ["first\n", "second\n", "third\n"] {
            log.write_all(line.as_bytes()).unwrap();
            std::thread::sleep(Duration::from_millis(2));
        }
        let names = names(folder.path());
        assert_eq!(names.len(), 3, "{names:?}");
        assert_eq!(
            fs::read_to_string(folder.path().join("log")).unwrap(),
            "third\n"
        );
        let mut text = String::new();
        let archive = File::open(folder.path().join(&names[1])).unwrap();
        GzDecoder::new(archive).read_to_string(&mut text).unwrap();
        assert_eq!(text, "second\n");
    }

    #[test]
    fn rejects_non_numeric_limit_and_names_the_flag() {
        let folder = tempfile::tempdir().unwrap();
        let flags = flags(&["--log-file-max-age=week"]);
        let error = LogFile::open(&folder.path().join("log"), &flags).unwrap_err();
        assert!(error.to_string().starts_with("--log-file-max-age \"week\""));
    }
}
