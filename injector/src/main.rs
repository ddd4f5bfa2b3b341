//! Entry point of the `injector` binary.

use std::process::ExitCode;

use trilby_injector::Flags;

fn main() -> ExitCode {
    trilby_identity::install_crypto_provider();
    let flags: Flags = trilby_config::args::parse();
    let service = trilby_runtime::Service {
        name: "injector",
        flags: flags.process.clone(),
        routes: axum::Router::new(),
    };
    trilby_runtime::run(service, async move |process| {
        trilby_injector::start(flags, process).await
    })
}
