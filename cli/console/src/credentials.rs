//! Reads credentials from a directory, typically a mounted Secret. The console uses these
//! credentials to call other servers.

use std::io::ErrorKind;
use std::path::Path;

use tokio::fs;
use trilby_net::{HttpsClient, https_client};
use trilby_runtime::BoxError;

/// Returns the trimmed content of the file `name` in `folder`, or `None` if the file does not
/// exist.
pub(crate) async fn read(folder: &Path, name: &str) -> Result<Option<String>, BoxError> {
    let file = folder.join(name);
    match fs::read_to_string(&file).await {
        Ok(text) => Ok(Some(text.trim().to_owned())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("failed to read {}: {error}", file.display()).into()),
    }
}

/// Returns the trimmed content of the file `name` in `folder`. A missing file is an error.
pub(crate) async fn require(folder: &Path, name: &str) -> Result<String, BoxError> {
    let missing = || {
        format!(
            "directory {} does not contain the required file {name}",
            folder.display()
        )
        .into()
    };
    read(folder, name).await?.ok_or_else(missing)
}

/// Returns an HTTPS client that trusts `ca.crt` in `folder`, or the system CAs if that file does
/// not exist.
pub(crate) async fn client(folder: &Path) -> Result<HttpsClient, BoxError> {
    let ca = read(folder, "ca.crt").await?;
    Ok(https_client(ca.as_ref().map(String::as_bytes))?)
}
