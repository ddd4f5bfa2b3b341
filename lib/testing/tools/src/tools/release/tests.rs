use super::*;
use crate::tools::kubernetes::{DEFAULT, HELM};
use sha2::{Digest, Sha256};
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::thread;

/// A checkout in which Helm is not installed, and a release archive that contains Helm.
struct Fixture {
    folder: tempfile::TempDir,
    archive: PathBuf,
}

impl Fixture {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let packed = folder.path().join("linux");
        files::write(&packed.join("helm"), "a program").unwrap();
        for file in ["go.mod", "go.sum"] {
            files::write(
                &folder
                    .path()
                    .join("lib/testing/tools/pins/cluster-tools")
                    .join(file),
                "",
            )
            .unwrap();
        }
        let archive = folder.path().join("helm.tar.gz");
        let mut tar = Command::new("tar");
        tar.args(["--create", "--gzip", "--file"]).arg(&archive);
        output(
            tar.arg("--directory")
                .arg(folder.path())
                .arg("./linux/helm"),
        )
        .unwrap();
        Self { folder, archive }
    }

    /// Tries to install Helm from `site`. Returns the contents of the installed file, if any.
    fn install(&self, site: &str, digest: &str) -> Result<Option<String>> {
        let list = serde_json::json!([{
            "address": "get/helm-ARCH", "programs": ["helm"], "digests": {architecture(): digest},
        }]);
        let checkout = Checkout::new(self.folder.path()).unwrap();
        files::write(&checkout.source(LIST), list.to_string()).unwrap();
        let programs = HELM[0].outdated(&checkout);
        let installer = Installer {
            site: site.to_owned(),
            checkout: &checkout,
            progress: Progress,
        };
        installer.install_all(&programs)?;
        let is_current = HELM[0].outdated(&checkout).is_empty();
        Ok(is_current.then(|| fs::read_to_string(checkout.bin().join("helm")).unwrap()))
    }

    fn digest(&self) -> String {
        format!(
            "sha256:{}",
            hex::encode(Sha256::digest(fs::read(&self.archive).unwrap()))
        )
    }
}

/// Starts a server that passes one connection to `handler`, and returns its URL.
fn site(handler: impl FnOnce(TcpStream) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || handler(listener.accept().unwrap().0));
    address
}

fn serve(archive: &Path) -> impl FnOnce(TcpStream) + Send + use<> {
    let body = fs::read(archive).unwrap();
    move |mut stream| {
        let request = BufReader::new(stream.try_clone().unwrap()).lines();
        assert_eq!(
            request.map(Result::unwrap).next().unwrap(),
            format!("GET /get/helm-{} HTTP/1.1", architecture())
        );
        write!(
            stream,
            "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n",
            body.len()
        )
        .unwrap();
        stream.write_all(&body).unwrap();
    }
}

#[test]
fn installs_release_with_matching_digest() {
    let fixture = Fixture::new();
    let installed = fixture.install(&site(serve(&fixture.archive)), &fixture.digest());
    assert_eq!(installed.unwrap().as_deref(), Some("a program"));
}

#[test]
fn wrong_digest_is_fatal() {
    let fixture = Fixture::new();
    let other = format!("sha512:{}", "0".repeat(128));
    let installed = fixture.install(&site(serve(&fixture.archive)), &other);
    let error = installed.unwrap_err().to_string();
    assert!(error.starts_with("digest mismatch"), "{error}");
    assert!(!fixture.folder.path().join(".cache/bin/helm").exists());
}

#[test]
fn skips_site_that_hangs_or_is_unreachable() {
    let fixture = Fixture::new();
    let (release, held) = std::sync::mpsc::channel::<()>();
    let silent = site(move |_stream| held.recv().unwrap_or_default());
    assert_eq!(fixture.install(&silent, &fixture.digest()).unwrap(), None);
    drop(release);
    assert_eq!(
        fixture
            .install("http://127.0.0.1:1", &fixture.digest())
            .unwrap(),
        None
    );
}

/// Checks that each downloaded release has the same version as the binary built from source.
#[test]
fn release_versions_match_go_modules() {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let list = fs::read(workspace.join(LIST)).unwrap();
    let list: Vec<Release> = serde_json::from_slice(&list).unwrap();
    let [kubernetes, cluster_tools, _] = &DEFAULT;
    let pinned = [kubernetes, cluster_tools].map(|build| {
        let pins = workspace.join("lib/testing/tools/pins");
        fs::read_to_string(pins.join(build.module).join("go.mod")).unwrap()
    });
    let pinned = pinned.concat();
    for release in &list {
        let mut parts = release.address.split(['/', '-']);
        let version = parts.find(|part| part.starts_with('v')).unwrap();
        assert!(
            pinned.contains(&format!(" {version}")),
            "{}",
            release.address
        );
    }
    let named: usize = list.iter().map(|release| release.programs.len()).sum();
    assert_eq!(
        named,
        kubernetes.programs.len() + cluster_tools.programs.len()
    );
}
