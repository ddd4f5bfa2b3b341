//! The `~/.dapr` directory, where the `dapr` CLI stores daprd, components and a Configuration.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use serde_json::{Map, Value, json};

/// Path of the `.dapr` directory, which may not exist.
#[derive(Debug)]
pub(super) struct DaprHome(PathBuf);

// === impl DaprHome ===

impl DaprHome {
    /// Locates the directory as the `dapr` CLI does: in `DAPR_RUNTIME_PATH` or the home directory.
    pub(super) fn find() -> Result<Self> {
        let chosen = env::var_os("DAPR_RUNTIME_PATH").filter(|path| !path.is_empty());
        let parent = chosen.map(PathBuf::from).or_else(env::home_dir);
        let parent = parent.context("failed to find the home directory; set HOME")?;
        Ok(Self(parent.join(".dapr")))
    }

    /// Returns a hint for each missing prerequisite of `dapr run`. Each hint includes the command
    /// that fixes the problem. `mtls` is true if sentry is running.
    pub(super) fn missing_prerequisites(&self, mtls: bool) -> Vec<&'static str> {
        let has_daprd = self.0.join("bin/daprd").exists();
        let needs = [
            (has_daprd, "daprd is not installed: run `dapr init --slim`"),
            (
                self.has_actor_store(),
                "actors and workflows need a state store: run `trilby dev --components`",
            ),
            (
                mtls || !self.enables_mtls(),
                "~/.dapr/config.yaml enables mTLS, which needs sentry: restart with `trilby dev \
                 --mtls`",
            ),
        ];
        let missing = needs.into_iter().filter(|(is_met, _)| !is_met);
        missing.map(|(_, remedy)| remedy).collect()
    }

    /// Writes a state store component for actors and workflows, and configures `sqlite` name
    /// resolution. Existing settings are kept.
    ///
    /// The default name resolver uses multicast traffic, which VPNs and firewalls often drop.
    pub(super) fn write_components(&self, data: &Path) -> Result<()> {
        if !self.has_actor_store() {
            let file = self.components().join("statestore.yaml");
            write_new(&file, &state_store(&data.join("state.db")))?;
        }
        let file = self.0.join("config.yaml");
        let text = fs::read_to_string(&file).unwrap_or_default();
        // Skip a file with comments, because rewriting it would drop them.
        if text.contains("nameResolution") || text.contains('#') {
            return Ok(());
        }
        let configuration = with_name_resolution(&text, &data.join("names.db"));
        let configuration =
            configuration.with_context(|| format!("failed to parse {}", file.display()))?;
        fs::write(&file, configuration)
            .with_context(|| format!("failed to write {}", file.display()))
    }

    /// Returns true if the Configuration enables mTLS. With mTLS, daprd waits until sentry is
    /// running, and its logs barely explain why it is waiting.
    fn enables_mtls(&self) -> bool {
        let text = fs::read_to_string(self.0.join("config.yaml")).unwrap_or_default();
        let documents: Vec<Value> = trilby_config::yaml::documents(&text).unwrap_or_default();
        let enabled =
            |document: &Value| document.pointer("/spec/mtls/enabled") == Some(&json!(true));
        documents.iter().any(enabled)
    }

    fn components(&self) -> PathBuf {
        self.0.join("components")
    }

    fn has_actor_store(&self) -> bool {
        let files = fs::read_dir(self.components()).into_iter().flatten();
        let mut texts = files.filter_map(|file| fs::read_to_string(file.ok()?.path()).ok());
        texts.any(|text| text.contains("actorStateStore"))
    }
}

fn write_new(file: &Path, component: &Value) -> Result<()> {
    let written = || -> Result<()> {
        fs::create_dir_all(file.parent().unwrap_or(file))?;
        let mut new = fs::File::create_new(file)?;
        let text = trilby_config::yaml::to_string(component)?;
        Ok(io::Write::write_all(&mut new, text.as_bytes())?)
    };
    written().with_context(|| format!("failed to write {}", file.display()))
}

fn state_store(file: &Path) -> Value {
    json!({
        "apiVersion": "dapr.io/v1alpha1",
        "kind": "Component",
        "metadata": {"name": "statestore"},
        "spec": {
            "type": "state.sqlite",
            "version": "v1",
            "metadata": [
                {"name": "connectionString", "value": file},
                {"name": "actorStateStore", "value": "true"},
            ],
        },
    })
}

/// Adds `sqlite` name resolution to the Configuration in `text`. `file` is the path of the
/// database. Creates a Configuration if `text` is empty.
fn with_name_resolution(text: &str, file: &Path) -> Result<String> {
    let documents: Vec<Map<String, Value>> = trilby_config::yaml::documents(text)?;
    let mut configuration = documents.into_iter().next().unwrap_or_default();
    if configuration.is_empty() {
        configuration.insert("apiVersion".into(), "dapr.io/v1alpha1".into());
        configuration.insert("kind".into(), "Configuration".into());
        configuration.insert("metadata".into(), json!({"name": "daprConfig"}));
    }
    let spec = configuration.entry("spec").or_insert_with(|| json!({}));
    let spec = spec.as_object_mut().context("spec is not an object")?;
    let names = json!({
        "component": "sqlite",
        "version": "v1",
        "configuration": {"connectionString": file},
    });
    spec.insert("nameResolution".into(), names);
    Ok(trilby_config::yaml::to_string(&configuration)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The Configuration that `dapr init --slim` writes.
    const SLIM: &str = "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata:\n  name: daprConfig\nspec: {}\n";

    #[test]
    fn writes_missing_components_once() {
        let folder = tempfile::tempdir().unwrap();
        let home = DaprHome(folder.path().to_owned());
        assert_eq!(home.missing_prerequisites(false).len(), 2);
        fs::create_dir(folder.path().join("bin")).unwrap();
        for file in ["bin/daprd", "config.yaml"] {
            fs::write(folder.path().join(file), SLIM).unwrap();
        }
        home.write_components(Path::new("/data")).unwrap();
        assert!(home.missing_prerequisites(false).is_empty());
        let read = || fs::read_to_string(folder.path().join("config.yaml")).unwrap();
        let written = read();
        assert!(
            written.contains("connectionString: /data/names.db"),
            "{written}"
        );
        home.write_components(Path::new("/elsewhere")).unwrap();
        assert_eq!(read(), written);
        let mtls = written.replace("spec:", "spec:\n  mtls:\n    enabled: true");
        fs::write(folder.path().join("config.yaml"), mtls).unwrap();
        assert!(
            home.missing_prerequisites(false)[0].contains("--mtls")
                && home.missing_prerequisites(true).is_empty()
        );
    }
}
