//! Entry point of the proxy that runs next to a shared daprd.

use std::process::ExitCode;

use trilby_proxy::{Flags, Proxy, flags::Command, relay};

fn main() -> ExitCode {
    trilby_identity::install_crypto_provider();
    let flags = trilby_config::args::parse::<Flags>();
    if let Some(Command::Relay(flags)) = &flags.command {
        return relay::run(flags);
    }
    if let Some(process) = flags.drain {
        return trilby_proxy::start::signal_drain(process);
    }
    match Proxy::new(flags) {
        // On several threads, hyper's HTTP/2 client races with a GOAWAY frame. It then loses a call, or
        // reports one as declined that the server has received. daprd needs several cores to keep one
        // thread busy.
        Ok(proxy) => trilby_runtime::run_on(1, proxy.service(), |process| proxy.start(process)),
        Err(error) => {
            eprintln!("proxy: {}", trilby_runtime::chain(&error));
            ExitCode::FAILURE
        }
    }
}
