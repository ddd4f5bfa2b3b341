//! Sentry: the SPIFFE certificate authority of the control plane.

fn main() -> std::process::ExitCode {
    identity::install_crypto_provider();
    sentry::run()
}
