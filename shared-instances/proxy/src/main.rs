//! Entry point of the proxy that runs next to a shared daprd.

use std::process::ExitCode;

use trilby_proxy::{Flags, Proxy};

fn main() -> ExitCode {
    trilby_identity::install_crypto_provider();
    let flags = trilby_config::args::parse::<Flags>();
    if let Some(process) = flags.drain {
        return trilby_proxy::start::signal_drain(process);
    }
    let proxy = Proxy::new(flags);
    trilby_runtime::run(proxy.service(), |process| proxy.start(process))
}
