use crate::paths::Paths;
use anyhow::{Context, Result, anyhow};
use serde_json::Value;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use trilby_packaging::command::output;
use trilby_packaging::files;
use trilby_test_process::until;

/// Runs `kubectl` as the cluster's administrator.
pub(crate) struct Kubectl {
    program: PathBuf,
    config: PathBuf,
}

impl Kubectl {
    pub(crate) fn new(paths: &Paths) -> Self {
        Self {
            program: paths.checkout.bin().join("kubectl"),
            config: paths.kubeconfig(),
        }
    }

    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.arg("--kubeconfig").arg(&self.config);
        command
    }

    /// Returns true if the API server is reachable and reports that it is ready.
    pub(crate) fn ready(&self) -> bool {
        let probe = ["get", "--raw=/readyz", "--request-timeout=2s"];
        output(self.command().args(probe)).is_ok()
    }

    pub(crate) fn apply(&self, file_name: &str, manifest: &str, paths: &Paths) -> Result<()> {
        let file = paths.state().join(file_name);
        files::write(&file, manifest)?;
        output(self.command().arg("apply").arg("--filename").arg(&file)).map(drop)
    }

    pub(crate) fn get(&self, args: &[&str]) -> Result<Value> {
        let text = output(self.command().arg("get").args(args).arg("--output=json"))?;
        serde_json::from_str(&text).context("failed to parse kubectl's output")
    }

    /// Waits until a status condition of an object is true. If the wait fails, the error includes
    /// the condition's last message.
    pub(crate) fn await_condition(
        &self,
        args: &[&str],
        condition: &str,
        deadline: Duration,
        alive: impl Fn() -> Result<()>,
    ) -> Result<()> {
        let mut last = String::from("no condition reported");
        let waited = until(&format!("{} {condition}", args.join(" ")), deadline, || {
            alive()?;
            // The object may not exist yet, which is not an error.
            let object = self.get(args).unwrap_or_default();
            let found = find_condition(&object, condition);
            if let Some(message) = found["message"].as_str() {
                message.clone_into(&mut last);
            }
            Ok((found["status"] == "True").then_some(()))
        });
        waited.map_err(|error| anyhow!("{error} (last seen: {last})"))
    }
}

/// Returns the status condition of the given type, or JSON `null` if the object has no such
/// condition.
pub(crate) fn find_condition(object: &Value, condition: &str) -> Value {
    let conditions = object["status"]["conditions"].as_array();
    let found = conditions
        .into_iter()
        .flatten()
        .find(|entry| entry["type"] == condition);
    found.cloned().unwrap_or_default()
}
