use anyhow::Result;
use std::path::{Path, PathBuf};
use std::process::Command;
use trilby_packaging::command::output;

const DAYS: &str = "3650";

/// A CA and the certificates that it issued, stored in one directory.
///
/// Certificates are generated with OpenSSL, which Debian installs along with the CA certificates.
/// Using a Rust crypto library would delay the first command by a minute of compile time.
#[derive(Debug)]
pub struct Certificates {
    folder: PathBuf,
}

impl Certificates {
    /// Opens an existing directory, which may be empty.
    pub fn in_folder(folder: &Path) -> Self {
        Self {
            folder: folder.to_owned(),
        }
    }

    /// Returns the path of the named certificate. The CA is named `ca`.
    pub fn certificate(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}.crt"))
    }

    /// Returns the path of the named private key.
    pub fn key(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}.key"))
    }

    /// Generates the CA.
    ///
    /// # Errors
    /// Fails if OpenSSL fails.
    pub fn create_ca(&self) -> Result<()> {
        let mut command = self.request("ca", "/CN=trilby-cluster");
        command.args(["-addext", "keyUsage=critical,keyCertSign,cRLSign"]);
        output(&mut command).map(drop)
    }

    /// Issues a certificate for clients and servers. `names` has the subject alternative names in
    /// the syntax of OpenSSL, such as `IP:127.0.0.1,DNS:localhost`.
    ///
    /// # Errors
    /// Fails if the CA does not exist.
    pub fn issue(&self, name: &str, subject: &str, names: &str) -> Result<()> {
        let mut command = self.request(name, subject);
        command
            .arg("-CA")
            .arg(self.certificate("ca"))
            .arg("-CAkey")
            .arg(self.key("ca"));
        command.args(["-addext", "basicConstraints=critical,CA:FALSE"]);
        command.args(["-addext", "extendedKeyUsage=serverAuth,clientAuth"]);
        command.args(["-addext", &format!("subjectAltName={names}")]);
        output(&mut command).map(drop)
    }

    fn request(&self, name: &str, subject: &str) -> Command {
        let mut command = Command::new("openssl");
        command.args([
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
        ]);
        command.args(["-noenc", "-days", DAYS, "-subj", subject]);
        command
            .arg("-keyout")
            .arg(self.key(name))
            .arg("-out")
            .arg(self.certificate(name));
        command
    }

    /// Generates a key that signs service account tokens. It is RSA, as in other clusters.
    ///
    /// # Errors
    /// Fails if OpenSSL fails.
    pub fn create_signing_key(&self, name: &str) -> Result<()> {
        let mut command = Command::new("openssl");
        command.args([
            "genpkey",
            "-algorithm",
            "RSA",
            "-pkeyopt",
            "rsa_keygen_bits:2048",
        ]);
        output(command.arg("-out").arg(self.key(name))).map(drop)
    }
}
