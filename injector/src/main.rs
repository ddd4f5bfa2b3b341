//! The injector's process.

use std::process::ExitCode;

use trilby_injector::{Command, Flags, preview};

fn main() -> ExitCode {
    trilby_identity::install_crypto_provider();
    let flags: Flags = trilby_config::args::parse();
    if let Some(Command::Preview(wanted)) = flags.command {
        return preview::block_on(&wanted, flags.scheduler_enabled);
    }
    let service = trilby_runtime::Service {
        name: "injector",
        flags: flags.process.clone(),
        routes: axum::Router::new(),
    };
    trilby_runtime::run(service, async move |process| {
        trilby_injector::start(flags, process).await
    })
}
