use super::*;
use crate::tools::build::{Build, DAPRD, HELM, KUBERNETES};
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;

/// A checkout that lacks helm, and a site that has it.
struct Stage {
    folder: tempfile::TempDir,
    archive: PathBuf,
}

impl Stage {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let packed = folder.path().join("linux");
        paths::write(&packed.join("helm"), "a program").unwrap();
        for file in ["go.mod", "go.sum"] {
            paths::write(&folder.path().join("e2e/tools/kubernetes").join(file), "").unwrap();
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

    /// What is in helm's place after the release was looked for at a site.
    fn take(&self, site: &str, digest: &str) -> Option<String> {
        let list = serde_json::json!([{
            "address": "get/helm-ARCH", "programs": ["helm"], "digests": {architecture(): digest},
        }]);
        let paths = Paths::new(self.folder.path()).unwrap();
        paths::write(&paths.source(LIST), list.to_string()).unwrap();
        let programs = HELM[0].lacking(&paths);
        take_from(site, &programs, &paths, Progress).unwrap();
        let taken = HELM[0].lacking(&paths).is_empty();
        taken.then(|| fs::read_to_string(paths.bin().join("helm")).unwrap())
    }

    fn digest(&self) -> String {
        format!("sha256:{:x}", digest::<Sha256>(&self.archive).unwrap())
    }
}

/// Answers one request by `answer`, at the address that is returned.
fn site(answer: impl FnOnce(TcpStream) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || answer(listener.accept().unwrap().0));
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
fn a_release_is_taken_if_it_is_what_was_published() {
    let stage = Stage::new();
    let taken = stage.take(&site(serve(&stage.archive)), &stage.digest());
    assert_eq!(taken.as_deref(), Some("a program"));
}

#[test]
fn another_file_than_the_published_one_is_not_taken() {
    let stage = Stage::new();
    let other = format!("sha512:{}", "0".repeat(128));
    assert_eq!(stage.take(&site(serve(&stage.archive)), &other), None);
}

#[test]
fn a_site_that_hangs_or_does_not_exist_is_done_without() {
    let (stage, (let_go, held)) = (Stage::new(), std::sync::mpsc::channel::<()>());
    let silent = site(move |_stream| held.recv().unwrap_or_default());
    assert_eq!(stage.take(&silent, &stage.digest()), None);
    drop(let_go);
    assert_eq!(stage.take("http://127.0.0.1:1", &stage.digest()), None);
}

/// What is downloaded and what would be built must be the same.
#[test]
fn releases_are_of_the_versions_that_the_modules_pin() {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let list = fs::read(workspace.join(LIST)).unwrap();
    let list: Vec<Release> = serde_json::from_slice(&list).unwrap();
    let builds = || KUBERNETES.iter().chain(&DAPRD);
    for release in &list {
        let program = builds().find(|it| it.programs().any(|program| release.has(&program)));
        let module = workspace.join("e2e/tools").join(program.unwrap().module);
        let pinned = fs::read_to_string(module.join("go.mod")).unwrap();
        let mut parts = release.address.split(['/', '-']);
        let version = parts.find(|part| part.starts_with('v')).unwrap();
        assert!(
            pinned.contains(&format!(" {version}")),
            "{}",
            release.address
        );
    }
    let named: usize = list.iter().map(|release| release.programs.len()).sum();
    assert_eq!(named, builds().flat_map(Build::programs).count());
}
