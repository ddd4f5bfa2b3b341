//! Sentry: the SPIFFE certificate authority of the control plane.

fn main() -> std::process::ExitCode {
    trilby_identity::install_crypto_provider();
    trilby_sentry::run()
}
