//! Entry point of the `injector` binary.

use std::process::ExitCode;

use trilby_injector::{Command, Flags, preview};

fn main() -> ExitCode {
    trilby_identity::install_crypto_provider();
    let flags: Flags = trilby_config::args::parse();
    if let Some(Command::Preview(args)) = flags.command {
        return preview::block_on(&args, flags.scheduler_enabled);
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
