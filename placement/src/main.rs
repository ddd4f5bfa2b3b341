//! Placement: maps actor types to the sidecars that host them.

fn main() -> std::process::ExitCode {
    identity::install_crypto_provider();
    placement::run()
}
