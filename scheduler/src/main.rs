//! The scheduler's binary, which also starts its etcd.

use std::{env, process::ExitCode};

fn main() -> ExitCode {
    if let Some(error) = trilby_scheduler::launch(env::args_os().skip(1)) {
        eprintln!("etcd could not be started: {error}");
        return ExitCode::FAILURE;
    }
    trilby_identity::install_crypto_provider();
    trilby_scheduler::run()
}
