//! Turns a file into text.

use std::{
    fs::File,
    io::{self, ErrorKind, Read},
    path::Path,
};

use zeroize::Zeroizing;

/// Maximum size of a file, in bytes.
const MAX_BYTES: u64 = 64 << 20;

/// The character with which `encoding_rs` replaces bytes that it cannot decode.
pub(crate) const UNDECODABLE: char = char::REPLACEMENT_CHARACTER;
/// The error message for a value that contains [`UNDECODABLE`].
pub(crate) const NOT_UTF8: &str = "the value is not valid UTF-8; save the file as UTF-8";
/// The byte order mark. Concatenated files have one at the start of each part.
pub(crate) const BOM: char = '\u{feff}';

/// Reads a file as UTF-8, or as UTF-16 if it starts with that byte order mark. Invalid bytes become
/// U+FFFD, as in kubectl, so a comment may have any encoding.
///
/// # Errors
/// Fails if the file cannot be read or is larger than 64 MiB.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    let file = File::open(path)?;
    let size = file.metadata()?.len();
    check_size(size)?;
    decode(file, size.try_into().unwrap_or_default())
}

/// Reads a stream, such as standard input, in the same way as [`read`].
///
/// # Errors
/// Fails if the stream cannot be read or is longer than 64 MiB.
pub fn read_from(source: impl Read) -> io::Result<String> {
    decode(source, 0)
}

/// Reads a file with certificates or keys, without blocking the runtime.
///
/// # Errors
/// Fails if the file cannot be read or is larger than 64 MiB.
pub async fn read_pem(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let mut text = read_in_background(path.as_ref()).await?;
    // A PEM parser silently skips a block whose first line starts with another character.
    text.retain(|character| character != BOM);
    Ok(text.into_bytes())
}

/// Reads a file that contains one value, such as a URL or a token, without blocking the runtime.
/// Whitespace around the value is removed.
///
/// # Errors
/// Fails if the file cannot be read, is larger than 64 MiB, or contains invalid bytes.
pub async fn read_value(path: impl AsRef<Path>) -> io::Result<String> {
    let text = Zeroizing::new(read_in_background(path.as_ref()).await?);
    if text.contains(UNDECODABLE) {
        return Err(io::Error::new(ErrorKind::InvalidData, NOT_UTF8));
    }
    Ok(text.trim().to_owned())
}

async fn read_in_background(path: &Path) -> io::Result<String> {
    let path = path.to_owned();
    tokio::task::spawn_blocking(|| read(path)).await?
}

fn decode(source: impl Read, capacity: usize) -> io::Result<String> {
    // The file may contain a private key.
    let mut bytes = Zeroizing::new(Vec::with_capacity(capacity));
    let size = source.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    check_size(size as u64)?;
    let (text, ..) = encoding_rs::UTF_8.decode(&bytes);
    Ok(text.into_owned())
}

fn check_size(size: u64) -> io::Result<()> {
    if size > MAX_BYTES {
        let message = format!("the input is larger than {} MiB", MAX_BYTES >> 20);
        return Err(io::Error::new(ErrorKind::FileTooLarge, message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use tempfile::NamedTempFile;

    use super::*;

    fn file(bytes: &[u8]) -> NamedTempFile {
        let file = NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        file
    }

    #[rstest]
    #[case::utf8(b"a\xc3\xb6", "aö")]
    #[case::utf8_with_bom(b"\xef\xbb\xbfa\xc3\xb6", "aö")]
    #[case::utf16_le(b"\xff\xfea\0\xf6\0", "aö")]
    #[case::utf16_be(b"\xfe\xff\0a\0\xf6", "aö")]
    #[case::latin1(b"a\xf6", "a\u{fffd}")]
    fn decodes_as_kubectl_does(#[case] bytes: &[u8], #[case] expected: &str) {
        assert_eq!(read(file(bytes)).unwrap(), expected);
    }

    #[test]
    fn refuses_large_file_and_endless_stream() {
        let large = file(b"");
        large.as_file().set_len(1 << 36).unwrap();
        for result in [read(&large), read_from(io::repeat(b'a'))] {
            let error = result.unwrap_err().to_string();
            assert_eq!(error, "the input is larger than 64 MiB");
        }
    }

    #[tokio::test]
    async fn removes_the_marks_of_concatenated_pem_files() {
        let pem = read_pem(file("\u{feff}one\n\u{feff}two\n".as_bytes())).await;
        assert_eq!(pem.unwrap(), b"one\ntwo\n");
    }

    #[tokio::test]
    async fn trims_a_value_and_refuses_a_damaged_one() {
        let value = read_value(file(b"\xef\xbb\xbf secret\r\n")).await;
        assert_eq!(value.unwrap(), "secret");
        let error = read_value(file(b"s\xe9cret")).await.unwrap_err();
        assert_eq!(error.to_string(), NOT_UTF8);
    }
}
