//! The `~/.dapr` directory, where the `dapr` CLI stores daprd, components and a Configuration.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use serde_json::{Value, json};
use trilby_config::truthy;
use trilby_files::yaml;

use super::{name_resolution, pubsub};

/// Name of the state store Component, and of its file.
const STORE: &str = "statestore";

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
        let components = self.read_components();
        let has = |is_wanted: fn(&Value) -> bool| components.iter().any(|(_, one)| is_wanted(one));
        let needs = [
            (has_daprd, "daprd is not installed: run `dapr init --slim`"),
            (
                has(is_actor_store),
                "actors and workflows need a state store: run `trilby dev --components`",
            ),
            (
                !has(|component| component["spec"]["type"] == pubsub::IN_MEMORY),
                "pub/sub messages stay within one app, and are not stored: start Redis, and run \
                 `trilby dev --components` again",
            ),
            (
                !has(|component| *component == pubsub::component(true))
                    || pubsub::is_redis_running(),
                "sidecars exit, because pub/sub needs Redis: start it, or run `trilby dev \
                 --components` to do without",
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
    /// resolution. Existing settings are kept. Returns a warning for each setting that the user has
    /// to add.
    pub(super) fn write_components(&self, data: &Path) -> Result<Vec<String>> {
        let store = self.add_actor_store(&data.join("state.db"))?;
        let names = name_resolution::add(&self.0.join("config.yaml"), &data.join("names.db"))?;
        Ok(store.into_iter().chain(names).collect())
    }

    /// Writes a pub/sub Component unless the user has one. An earlier result is replaced, so that it
    /// follows whether Redis runs, but only if the user has not edited it.
    pub(super) fn add_pubsub(&self, has_redis: bool) -> Result<()> {
        let file = self.components().join(pubsub::NAME).with_extension("yaml");
        let outdated = trilby_config::yaml::to_string(&pubsub::component(!has_redis))?;
        if fs::read(&file).is_ok_and(|text| text == outdated.as_bytes()) {
            fs::remove_file(&file)?;
        }
        let is_taken = self.read_components().iter().any(|(_, component)| {
            let kind = component["spec"]["type"].as_str().unwrap_or_default();
            kind.starts_with("pubsub.") || component["metadata"]["name"] == pubsub::NAME
        });
        if is_taken || file.symlink_metadata().is_ok() {
            return Ok(());
        }
        write_new(&file, &pubsub::component(has_redis))
    }

    /// Returns a warning if the store's name or file is taken.
    fn add_actor_store(&self, database: &Path) -> Result<Option<String>> {
        let components = self.read_components();
        if components
            .iter()
            .any(|(_, component)| is_actor_store(component))
        {
            return Ok(None);
        }
        let file = self.components().join(STORE).with_extension("yaml");
        let mut components = components.iter();
        let namesake = components.find(|(_, component)| component["metadata"]["name"] == STORE);
        let file = namesake.map_or(&file, |(file, _)| file);
        if file.symlink_metadata().is_err() {
            return write_new(file, &state_store(database)).map(|()| None);
        }
        let problem = match read_manifests(file) {
            Ok(_) => "it has no state store for actors and workflows".to_owned(),
            Err(error) => format!("{error:#}"),
        };
        Ok(Some(format!(
            "{} was not changed: {problem}. Add this entry to spec.metadata of a state store:\n  \
             - name: actorStateStore\n    value: \"true\"",
            file.display()
        )))
    }

    /// Returns true if the Configuration enables mTLS. With mTLS, daprd waits until sentry is
    /// running, and its logs barely explain why it is waiting.
    fn enables_mtls(&self) -> bool {
        let documents = read_manifests(&self.0.join("config.yaml")).unwrap_or_default();
        let first = documents.first();
        first.is_some_and(|configuration| configuration["spec"]["mtls"]["enabled"] == true)
    }

    fn components(&self) -> PathBuf {
        self.0.join("components")
    }

    /// Returns each Component with its file. daprd itself reports the files that are invalid.
    fn read_components(&self) -> Vec<(PathBuf, Value)> {
        let mut components = Vec::new();
        for entry in fs::read_dir(self.components())
            .into_iter()
            .flatten()
            .flatten()
        {
            let file = entry.path();
            let extension = file.extension().unwrap_or_default().to_ascii_lowercase();
            if extension == "yaml" || extension == "yml" {
                let text = trilby_files::read(&file).unwrap_or_default();
                let objects = yaml::manifests(&text).into_iter().flatten();
                let found = objects.filter(|object| object.value["kind"] == "Component");
                components.extend(found.map(|object| (file.clone(), object.value)));
            }
        }
        components
    }
}

fn read_manifests(file: &Path) -> Result<Vec<Value>> {
    let manifests = yaml::manifests(&trilby_files::read(file)?).into_iter();
    manifests.map(|manifest| Ok(manifest?.value)).collect()
}

/// Returns true if a Component sets `actorStateStore`. A value from a secret or from the
/// environment counts as true.
fn is_actor_store(component: &Value) -> bool {
    let mut entries = component["spec"]["metadata"]
        .as_array()
        .into_iter()
        .flatten();
    entries.any(|entry| {
        let name = entry["name"].as_str().unwrap_or_default();
        let is_true = match entry.get("value") {
            Some(Value::String(text)) => truthy(text),
            Some(value) => truthy(&value.to_string()),
            None => true,
        };
        name.eq_ignore_ascii_case("actorStateStore") && is_true
    })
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
        "metadata": {"name": STORE},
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

    #[test]
    fn the_broker_follows_redis_until_the_user_edits_it() {
        let folder = tempfile::tempdir().unwrap();
        let home = DaprHome(folder.path().to_owned());
        let file = home.components().join("pubsub.yaml");
        let after = |has_redis| {
            home.add_pubsub(has_redis).unwrap();
            fs::read_to_string(&file).unwrap()
        };
        assert!(after(false).contains("pubsub.in-memory"));
        assert!(after(true).contains("pubsub.redis"));
        let edited = format!("# Mine.\n{}", after(false));
        fs::write(&file, &edited).unwrap();
        assert_eq!(after(true), edited);
        fs::rename(&file, file.with_file_name("own.yaml")).unwrap();
        home.add_pubsub(true).unwrap();
        assert!(!file.exists());
    }

    #[rstest::rstest]
    #[case::same_file("statestore.yaml", "kind: Component", "no state store")]
    #[case::invalid_file("statestore.yaml", "a: b: c", "line 1: ")]
    #[case::same_name(
        "own.yml",
        "# actorStateStore\nkind: Component\nmetadata: {name: statestore}",
        "own.yml was not changed"
    )]
    fn keeps_the_users_store_and_says_what_to_add(
        #[case] name: &str,
        #[case] text: &str,
        #[case] expected: &str,
    ) {
        let folder = tempfile::tempdir().unwrap();
        let home = DaprHome(folder.path().to_owned());
        fs::create_dir(home.components()).unwrap();
        let file = home.components().join(name);
        fs::write(&file, text).unwrap();
        let warnings = home.write_components(Path::new("/data")).unwrap().concat();
        assert!(warnings.contains(expected), "{warnings}");
        assert!(warnings.contains("name: actorStateStore"), "{warnings}");
        assert_eq!(fs::read_to_string(file).unwrap(), text);
        assert_eq!(fs::read_dir(home.components()).unwrap().count(), 1);
    }
}
