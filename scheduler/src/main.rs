//! The scheduler's binary, which also starts its etcd.

use std::{env, process::ExitCode};

fn main() -> ExitCode {
    if let Some(error) = scheduler::launch(env::args_os().skip(1)) {
        eprintln!("etcd could not be started: {error}");
        return ExitCode::FAILURE;
    }
    identity::install_crypto_provider();
    scheduler::run()
}
