//! The format of a backup file. It does not depend on the store that held the jobs.
//!
//! | Part | Content |
//! |---|---|
//! | Header | `trilby-jobs\n`, the version (`u32`), the start of the backup in Unix seconds (`i64`), and the two texts of the [`Header`] |
//! | Each job | A length (`u32`), and a [`Job`] message of that length |
//! | Trailer | A length of 0, the number of jobs (`u64`), and the SHA-256 of all preceding bytes |
//!
//! Numbers are big-endian. A text is a length (`u32`) followed by UTF-8. The jobs are in the order of
//! their names.

use std::io::{self, ErrorKind, Read, Seek, SeekFrom};

use jiff::Timestamp;
use prost::Message;
use sha2::{Digest, Sha256};
use trilby_proto::backup::v1::Job;

const MAGIC: &[u8; 12] = b"trilby-jobs\n";
/// The version that this release writes and reads.
const VERSION: u32 = 1;
const TRAILER_BYTES: i64 = 4 + 8 + 32;
/// Maximum size of one job, in bytes. The scheduler reads no larger value from its store.
pub(crate) const MAX_JOB_BYTES: usize = 64 * 1024 * 1024;

/// The SHA-256 of a backup, which identifies it.
pub type Checksum = [u8; 32];

/// The origin of a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// The time at which the backup began. The file stores whole seconds.
    pub time: Timestamp,
    /// Text that identifies the control plane.
    pub installation: String,
    /// The ID of the pause during which the backup was taken. Empty if jobs were firing.
    pub pause: String,
}

/// The reason why a backup cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// The file does not begin like a backup.
    #[error(
        "the file is not a backup from `trilby scheduler backup`; for a file from `dapr scheduler \
         export`, use `dapr scheduler import`"
    )]
    NotABackup,
    /// The file has this version of the format, which this release does not know.
    #[error(
        "the file has format version {0}, but this release reads only version {VERSION}; use a \
         newer release of trilby"
    )]
    Version(u32),
    /// The file ends before its trailer does.
    #[error("the file is truncated or corrupt; copy it again, or use another backup")]
    Truncated,
    /// The content does not match the checksum, or cannot be decoded.
    #[error("the file is corrupt; copy it again, or use another backup")]
    Corrupt,
    /// The operating system failed to read the file.
    #[error(transparent)]
    Io(io::Error),
}

/// Produces the bytes of a backup, in order.
#[derive(Debug)]
pub struct Encoder {
    hasher: Sha256,
    jobs: u64,
}

/// Reads the jobs of a backup. The jobs are trustworthy only after [`Decoder::finish`] succeeds.
#[derive(Debug)]
pub struct Decoder<R> {
    reader: R,
    hasher: Sha256,
    header: Header,
    jobs: u64,
    /// Set after the last job, or after an error.
    end: Option<Result<(), FormatError>>,
}

impl From<io::Error> for FormatError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::UnexpectedEof => Self::Truncated,
            _ => Self::Io(error),
        }
    }
}

/// Returns the time and the number of jobs of a backup, without reading or verifying the jobs.
///
/// # Errors
/// Fails if the file has no valid header or trailer.
pub fn peek(mut file: impl Read + Seek) -> Result<(Timestamp, u64), FormatError> {
    let time = Decoder::new(&mut file)?.header.time;
    let trailer = file.seek(SeekFrom::End(-TRAILER_BYTES));
    trailer.map_err(|_| FormatError::Truncated)?;
    if read_array(&mut file)? != [0; 4] {
        return Err(FormatError::Truncated);
    }
    Ok((time, u64::from_be_bytes(read_array(&mut file)?)))
}

/// Returns eight hexadecimal digits by which users can tell two contents apart.
pub fn fingerprint(content: &[u8]) -> String {
    hex::encode(&Sha256::digest(content)[..4])
}

fn read_array<const N: usize>(reader: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    reader.read_exact(&mut bytes)?;
    Ok(bytes)
}

// === impl Encoder ===

impl Encoder {
    /// Begins a backup. Also returns the bytes of its header.
    pub fn new(header: &Header) -> (Self, Vec<u8>) {
        let seconds = header.time.as_second().to_be_bytes();
        let mut bytes = [&MAGIC[..], &VERSION.to_be_bytes(), &seconds].concat();
        for text in [&header.installation, &header.pause] {
            bytes.extend(u32::try_from(text.len()).unwrap_or(u32::MAX).to_be_bytes());
            bytes.extend(text.bytes());
        }
        let hasher = Sha256::new_with_prefix(&bytes);
        (Self { hasher, jobs: 0 }, bytes)
    }

    /// Returns the bytes of the next jobs.
    ///
    /// # Errors
    /// Fails if a job is empty or larger than 64 MiB, because [`Decoder`] could not read it.
    pub fn encode(&mut self, jobs: &[Job]) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        for job in jobs {
            let size = job.encoded_len();
            let (1..=MAX_JOB_BYTES, Ok(length)) = (size, u32::try_from(size)) else {
                return Err(io::Error::other(format!(
                    "job {:?} has an invalid size",
                    job.name
                )));
            };
            bytes.extend(length.to_be_bytes());
            job.encode(&mut bytes)?;
            self.jobs += 1;
        }
        self.hasher.update(&bytes);
        Ok(bytes)
    }

    /// Returns the trailer.
    pub fn finish(self) -> Vec<u8> {
        let mut trailer = [&0_u32.to_be_bytes()[..], &self.jobs.to_be_bytes()].concat();
        trailer.extend(self.hasher.chain_update(&trailer).finalize());
        trailer
    }
}

// === impl Decoder ===

impl<R: Read> Decoder<R> {
    /// Reads the header. The decoder makes many small reads, so `reader` should be buffered.
    ///
    /// # Errors
    /// Fails if the file is not a backup or has another version.
    pub fn new(reader: R) -> Result<Self, FormatError> {
        let mut decoder = Self {
            reader,
            hasher: Sha256::new(),
            header: Header::default(),
            jobs: 0,
            end: None,
        };
        if decoder.read()? != *MAGIC {
            return Err(FormatError::NotABackup);
        }
        let version = u32::from_be_bytes(decoder.read()?);
        if version != VERSION {
            return Err(FormatError::Version(version));
        }
        let time = Timestamp::from_second(i64::from_be_bytes(decoder.read()?));
        decoder.header = Header {
            time: time.map_err(|_| FormatError::Corrupt)?,
            installation: decoder.read_text()?,
            pause: decoder.read_text()?,
        };
        Ok(decoder)
    }

    /// Returns the origin of the backup.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Reads the rest of the file, verifies all of it, and returns its checksum.
    ///
    /// # Errors
    /// Fails if the file is truncated, corrupt or unreadable.
    pub fn finish(mut self) -> Result<Checksum, FormatError> {
        self.by_ref().for_each(drop);
        self.end.take().transpose()?;
        let jobs = u64::from_be_bytes(self.read()?);
        let checksum: Checksum = read_array(&mut self.reader)?;
        let has_more = self.reader.read(&mut [0])? > 0;
        if jobs != self.jobs || checksum != *self.hasher.finalize() || has_more {
            return Err(FormatError::Corrupt);
        }
        Ok(checksum)
    }

    fn read_job(&mut self) -> Result<Option<Job>, FormatError> {
        let bytes = self.read_with_length()?;
        if bytes.is_empty() {
            return Ok(None);
        }
        self.jobs += 1;
        let job = Job::decode(&*bytes).map_err(|_| FormatError::Corrupt)?;
        Ok(Some(job))
    }

    fn read_text(&mut self) -> Result<String, FormatError> {
        String::from_utf8(self.read_with_length()?).map_err(|_| FormatError::Corrupt)
    }

    fn read_with_length(&mut self) -> Result<Vec<u8>, FormatError> {
        let length = u32::from_be_bytes(self.read()?) as usize;
        if length > MAX_JOB_BYTES {
            return Err(FormatError::Corrupt);
        }
        let mut bytes = vec![0; length];
        self.reader.read_exact(&mut bytes)?;
        self.hasher.update(&bytes);
        Ok(bytes)
    }

    fn read<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let bytes = read_array(&mut self.reader)?;
        self.hasher.update(bytes);
        Ok(bytes)
    }
}

/// The iterator ends early after an error, which [`Decoder::finish`] returns.
impl<R: Read> Iterator for Decoder<R> {
    type Item = Job;

    fn next(&mut self) -> Option<Job> {
        if self.end.is_some() {
            return None;
        }
        match self.read_job() {
            Ok(Some(job)) => return Some(job),
            end => self.end = Some(end.map(drop)),
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    /// A backup of one job, written by hand from the table in the module's documentation.
    const VERSION_1: &[&[u8]] = &[
        b"trilby-jobs\n\0\0\0\x01\0\0\0\0\0\0\0\x3c",
        b"\0\0\0\x04prod\0\0\0\x017",
        b"\0\0\0\x09\x0a\x01n\x12\x01r\x1a\x01p",
        b"\0\0\0\0\0\0\0\0\0\0\0\x01",
    ];

    fn file() -> Vec<u8> {
        let content = VERSION_1.concat();
        [&content[..], &Sha256::digest(&content)].concat()
    }

    fn job() -> Job {
        Job {
            name: "n".into(),
            record: "r".into(),
            progress: "p".into(),
        }
    }

    fn verify(file: &[u8]) -> Result<Checksum, FormatError> {
        Decoder::new(file)?.finish()
    }

    #[test]
    fn writes_and_reads_version_1() {
        let time = Timestamp::from_second(60).unwrap();
        let origin = Header {
            time,
            installation: "prod".into(),
            pause: "7".into(),
        };
        let (mut encoder, header) = Encoder::new(&origin);
        let jobs = encoder.encode(&[job()]).unwrap();
        let file = file();
        assert_eq!([header, jobs, encoder.finish()].concat(), file);

        let mut decoder = Decoder::new(&*file).unwrap();
        assert_eq!(*decoder.header(), origin);
        assert_eq!(decoder.by_ref().collect::<Vec<_>>(), [job()]);
        decoder.finish().unwrap();
        assert_eq!(peek(Cursor::new(&file)).unwrap(), (time, 1));
    }

    #[test]
    fn detects_every_truncation() {
        let file = file();
        for length in 0..file.len() {
            let result = verify(&file[..length]);
            assert!(matches!(result, Err(FormatError::Truncated)), "{length}");
        }
    }

    #[test]
    fn detects_every_flipped_bit_and_appended_data() {
        for bit in 0..file().len() * 8 {
            let mut file = file();
            file[bit / 8] ^= 1 << (bit % 8);
            assert!(verify(&file).is_err(), "{bit}");
        }
        assert!(verify(&file().repeat(2)).is_err());
    }

    #[test]
    fn names_the_version_of_a_newer_file() {
        let mut file = file();
        file[MAGIC.len() + 3] = 2;
        assert!(matches!(verify(&file), Err(FormatError::Version(2))));
    }
}
