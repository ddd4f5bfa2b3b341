//! The scheduler binary. It also acts as the launcher for the scheduler's etcd process.

use std::{env, process::ExitCode};

fn main() -> ExitCode {
    if let Some(error) = trilby_scheduler::launch(env::args_os().skip(1)) {
        eprintln!("failed to start etcd: {error}");
        return ExitCode::FAILURE;
    }
    trilby_identity::install_crypto_provider();
    trilby_scheduler::run()
}
