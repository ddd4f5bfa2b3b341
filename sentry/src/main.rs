//! Entry point of sentry, the control plane's SPIFFE certificate authority (CA).

fn main() -> std::process::ExitCode {
    trilby_identity::install_crypto_provider();
    trilby_sentry::run()
}
