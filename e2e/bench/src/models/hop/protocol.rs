//! The calls that cross the hop, and the client that sends them.

use std::{path::Path, process::Command};

use anyhow::{Result, ensure};
use trilby_test_process::output;

pub(super) const TOKEN: &str = "token-of-the-benchmark-with-a-usual-length";
/// Size of the body of each request and each response, in bytes.
const MESSAGE_BYTES: u32 = 1024;
/// Size of the flag and the length that precede a gRPC message, in bytes.
const PREFIX_BYTES: u32 = 5;

/// The API of daprd that a client calls.
#[derive(Clone, Copy)]
pub(super) enum Protocol {
    Http1,
    Grpc,
}

/// Returns the body of each request and each response. It is framed as a gRPC message.
pub(super) fn message() -> Vec<u8> {
    let mut message = vec![0];
    message.extend((MESSAGE_BYTES - PREFIX_BYTES).to_be_bytes());
    message.resize(MESSAGE_BYTES as usize, b'x');
    message
}

impl Protocol {
    pub(super) const ALL: [Self; 2] = [Self::Http1, Self::Grpc];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Http1 => "HTTP/1.1",
            Self::Grpc => "gRPC",
        }
    }

    /// Returns the path of the call that saves state, without its leading slash.
    pub(super) const fn path(self) -> &'static str {
        match self {
            Self::Http1 => "v1.0/state/statestore",
            Self::Grpc => "dapr.proto.runtime.v1.Dapr/SaveState",
        }
    }

    /// Posts the file `message` to a loopback port, in 32 concurrent calls. Like the SDKs, the client
    /// has only one connection for gRPC.
    pub(super) fn load(self, port: u16, message: &Path, requests: u32) -> Result<()> {
        let mut h2load = Command::new("h2load");
        h2load.args(match self {
            Self::Http1 => &["--h1", "--clients=32"][..],
            Self::Grpc => &[
                "--max-concurrent-streams=32",
                "--header=content-type: application/grpc",
                "--header=te: trailers",
            ],
        });
        h2load.args([
            "--tls13-ciphers=TLS_AES_256_GCM_SHA384".to_owned(),
            "--connection-inactivity-timeout=1m".to_owned(),
            format!("--header=dapr-api-token: {TOKEN}"),
            format!("--data={}", message.display()),
            format!("--requests={requests}"),
            format!("https://127.0.0.1:{port}/{}", self.path()),
        ]);
        let report = output(&mut h2load)?;
        // A refused gRPC call has status 200 too, so only the bodies show that the backend has responded.
        let received = format!("({}) data", requests * MESSAGE_BYTES);
        ensure!(report.contains(&received), "calls have failed:\n{report}");
        Ok(())
    }
}
