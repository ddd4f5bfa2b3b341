//! A read-only image registry for the nodes. Dapr's suites set `imagePullPolicy: Always`, so they
//! cannot use images that are loaded into the node.

use std::{
    collections::HashMap,
    io::{self, BufRead, BufReader, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::Arc,
    thread,
    time::Duration,
};

use anyhow::Result;
use trilby_packaging::image::{Image, OCI_MANIFEST, digest};

/// Tag of all images.
pub(super) const TAG: &str = "local";
const TIMEOUT: Duration = Duration::from_mins(1);

/// A manifest or a blob.
#[derive(Clone)]
struct Content {
    media_type: &'static str,
    digest: String,
    data: Arc<Vec<u8>>,
}

/// Serves the images until the process exits, and returns the registry's address. The name of each
/// image is its repository.
pub(super) fn serve(images: &[Image]) -> Result<SocketAddr> {
    let contents: Arc<HashMap<_, _>> = Arc::new(images.iter().flat_map(contents).collect());
    let listener = TcpListener::bind(trilby_cluster::REGISTRY)?;
    let address = listener.local_addr()?;
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let contents = contents.clone();
            // containerd reports a failed request, and retries it.
            thread::spawn(move || respond(&client, &contents));
        }
    });
    Ok(address)
}

/// Returns an image's manifest and blobs, by their paths in the OCI distribution API.
fn contents(image: &Image) -> Vec<(String, Content)> {
    let path = |kind: &str, reference: &str| format!("/v2/{}/{kind}/{reference}", image.name);
    let data = image.oci_manifest().into_bytes();
    let manifest = Content {
        media_type: OCI_MANIFEST,
        digest: digest(&data),
        data: data.into(),
    };
    let manifests =
        [TAG, &manifest.digest].map(|reference| (path("manifests", reference), manifest.clone()));
    let blobs = image.blobs().map(|(digest, data)| {
        let media_type = "application/octet-stream";
        (
            path("blobs", &digest),
            Content {
                media_type,
                digest,
                data,
            },
        )
    });
    manifests.into_iter().chain(blobs).collect()
}

fn respond(mut client: &TcpStream, contents: &HashMap<String, Content>) -> io::Result<()> {
    client.set_read_timeout(Some(TIMEOUT))?;
    client.set_write_timeout(Some(TIMEOUT))?;
    // containerd may try TLS first. A handshake has no line break to wait for.
    let mut reader = BufReader::new(client);
    if !matches!(reader.fill_buf()?.first(), Some(b'G' | b'H')) {
        return client.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
    }
    let lines = reader.lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let mut request_line = head.first().into_iter().flat_map(|line| line.split(' '));
    let method = request_line.next();
    let path = request_line.next();
    let Some(Content {
        media_type,
        digest,
        data,
    }) = path.and_then(|path| contents.get(path))
    else {
        return client.write_all(b"HTTP/1.1 404 Not Found\r\nConnection: close\r\n\r\n");
    };
    write!(
        client,
        "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: {media_type}\r\n\
         Content-Length: {}\r\nDocker-Content-Digest: {digest}\r\n\r\n",
        data.len()
    )?;
    if method == Some("GET") {
        client.write_all(data)?;
    }
    Ok(())
}
