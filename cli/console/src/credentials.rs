//! What the console needs to call another server: a folder, as the kubelet makes it of a Secret.

use std::io::ErrorKind;
use std::path::Path;

use tokio::fs;
use trilby_net::{HttpsClient, https_client};
use trilby_runtime::BoxError;

/// The text of one of its files, if there is one.
async fn read(folder: &Path, name: &str) -> Result<Option<String>, BoxError> {
    let file = folder.join(name);
    match fs::read_to_string(&file).await {
        Ok(text) => Ok(Some(text.trim().to_owned())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("read {}: {error}", file.display()).into()),
    }
}

/// The text of a file that has to be there.
pub(crate) async fn require(folder: &Path, name: &str) -> Result<String, BoxError> {
    let missing = || format!("{} has no file {name}", folder.display()).into();
    read(folder, name).await?.ok_or_else(missing)
}

/// A client that trusts its `ca.crt`, or without one the CAs of the system.
pub(crate) async fn client(folder: &Path) -> Result<HttpsClient, BoxError> {
    let ca = read(folder, "ca.crt").await?;
    Ok(https_client(ca.as_ref().map(String::as_bytes))?)
}
