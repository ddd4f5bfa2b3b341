//! Checks that the committed Rust code matches the `.proto` files.
//!
//! Run `cargo xtask generate` to regenerate it.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

use std::{collections::BTreeMap, fs, path::Path};

use expect_test::expect_file;

const SOURCES: [&str; 8] = [
    "sentry.proto",
    "operator.proto",
    "placement.proto",
    "runtime.proto",
    "scheduler.proto",
    "replicas.proto",
    "backup.proto",
    "etcd.proto",
];

fn generate() -> BTreeMap<String, String> {
    let out = tempfile::tempdir().unwrap();
    let descriptors = protox::compile(SOURCES, ["proto"]).unwrap();
    tonic_prost_build::configure()
        .emit_rerun_if_changed(false)
        .out_dir(out.path())
        // Placement orders are encoded once and shared, so maps must encode deterministically.
        .btree_map(".dapr.proto.placement.v1")
        // Avoid copying etcd values: there are thousands of them, and each can be megabytes.
        .bytes(".etcdserverpb")
        .compile_fds(descriptors)
        .unwrap();
    files(out.path())
}

fn files(folder: &Path) -> BTreeMap<String, String> {
    let entries = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    entries
        .map(|path| {
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            (name, fs::read_to_string(path).unwrap())
        })
        .collect()
}

#[test]
fn generated_code_is_up_to_date() {
    let fresh = generate();
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/gen");
    for (name, text) in &fresh {
        expect_file![folder.join(name)].assert_eq(text);
    }
    assert!(
        files(&folder).keys().eq(fresh.keys()),
        "remove unused files"
    );
}
