//! `~/.dapr`, where the `dapr` command keeps daprd, components and a Configuration.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use serde_json::{Map, Value, json};

/// That folder, whether it is there or not.
#[derive(Debug)]
pub(super) struct DaprHome(PathBuf);

// === impl DaprHome ===

impl DaprHome {
    /// Where the `dapr` command looks for it.
    pub(super) fn find() -> Result<Self> {
        let chosen = env::var_os("DAPR_RUNTIME_PATH").filter(|path| !path.is_empty());
        let above = chosen.map(PathBuf::from).or_else(env::home_dir);
        let above = above.context("there is no home folder; set HOME")?;
        Ok(Self(above.join(".dapr")))
    }

    /// What `dapr run` lacks, each with the command that mends it; certificates only without `mtls`.
    pub(super) fn lacks(&self, mtls: bool) -> Vec<&'static str> {
        let has_daprd = self.0.join("bin/daprd").exists();
        let needs = [
            (has_daprd, "`dapr run` needs daprd: dapr init --slim"),
            (
                self.has_actor_store(),
                "actors and workflows need a state store: trilby dev --components",
            ),
            (
                mtls || !self.wants_certificates(),
                "`dapr run` wants certificates, by ~/.dapr/config.yaml: trilby dev --mtls",
            ),
        ];
        let lacking = needs.into_iter().filter(|(is_there, _)| !is_there);
        lacking.map(|(_, remedy)| remedy).collect()
    }

    /// Writes a state store for actors and workflows, and has apps find each other without multicast, which
    /// VPNs and filters swallow. What is there stays.
    pub(super) fn write_components(&self, data: &Path) -> Result<()> {
        if !self.has_actor_store() {
            let file = self.components().join("statestore.yaml");
            write_new(&file, &state_store(&data.join("state.db")))?;
        }
        let file = self.0.join("config.yaml");
        let text = fs::read_to_string(&file).unwrap_or_default();
        // What somebody wrote by hand would lose its comments.
        if text.contains("nameResolution") || text.contains('#') {
            return Ok(());
        }
        let configuration = with_names(&text, &data.join("names.db"));
        let configuration = configuration.with_context(|| format!("read {}", file.display()))?;
        fs::write(&file, configuration).with_context(|| format!("write {}", file.display()))
    }

    /// Without the sentry that it then asks, daprd waits and says little.
    fn wants_certificates(&self) -> bool {
        let text = fs::read_to_string(self.0.join("config.yaml")).unwrap_or_default();
        let documents: Vec<Value> = trilby_config::yaml::documents(&text).unwrap_or_default();
        let enabled = |it: &Value| it.pointer("/spec/mtls/enabled") == Some(&json!(true));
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
    written().with_context(|| format!("write {}", file.display()))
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

/// A Configuration, or a new one, by which apps find each other in a file.
fn with_names(text: &str, file: &Path) -> Result<String> {
    let documents: Vec<Map<String, Value>> = trilby_config::yaml::documents(text)?;
    let mut configuration = documents.into_iter().next().unwrap_or_default();
    if configuration.is_empty() {
        configuration.insert("apiVersion".into(), "dapr.io/v1alpha1".into());
        configuration.insert("kind".into(), "Configuration".into());
        configuration.insert("metadata".into(), json!({"name": "daprConfig"}));
    }
    let spec = configuration.entry("spec").or_insert_with(|| json!({}));
    let spec = spec.as_object_mut().context("its spec is no object")?;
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

    /// As `dapr init --slim` writes it.
    const SLIM: &str = "apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata:\n  name: daprConfig\nspec: {}\n";

    #[test]
    fn components_are_written_once_and_then_nothing_is_lacking() {
        let folder = tempfile::tempdir().unwrap();
        let home = DaprHome(folder.path().to_owned());
        assert_eq!(home.lacks(false).len(), 2);
        fs::create_dir(folder.path().join("bin")).unwrap();
        for file in ["bin/daprd", "config.yaml"] {
            fs::write(folder.path().join(file), SLIM).unwrap();
        }
        home.write_components(Path::new("/data")).unwrap();
        assert!(home.lacks(false).is_empty());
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
        assert!(home.lacks(false)[0].contains("--mtls") && home.lacks(true).is_empty());
    }
}
