//! Entry point of the `shared-instances` controller binary.

use std::process::ExitCode;

use trilby_shared_instances::{Flags, start};

fn main() -> ExitCode {
    trilby_identity::install_crypto_provider();
    let flags: Flags = trilby_config::args::parse();
    let service = trilby_runtime::Service {
        name: "shared-instances",
        flags: flags.process.clone(),
        routes: axum::Router::new(),
    };
    trilby_runtime::run(service, async move |process| start(process, flags).await)
}
