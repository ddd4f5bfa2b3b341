//! The scheduler binary. It also acts as the launcher for the process of the job store, and runs
//! the service that takes scheduled backups.

use std::{env, process::ExitCode};

fn main() -> ExitCode {
    if let Some(error) = trilby_scheduler::launch(env::args_os().skip(1)) {
        eprintln!("failed to start etcd: {error}");
        return ExitCode::FAILURE;
    }
    trilby_identity::install_crypto_provider();
    if env::args_os()
        .nth(1)
        .is_some_and(|first| first == "backups")
    {
        return trilby_scheduler_backup::service::run(env::args_os().skip(1));
    }
    trilby_scheduler::run()
}
