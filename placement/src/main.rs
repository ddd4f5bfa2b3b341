//! The placement service, which maps actor types to the sidecars that host them.

fn main() -> std::process::ExitCode {
    trilby_identity::install_crypto_provider();
    trilby_placement::run()
}
