//! The `shared-instances convert` command, which converts a values file of the Dapr Shared Helm
//! chart to a `SharedInstance`.

use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde_json::Value;
use trilby_shared_instances_core::values::{ValuesError, convert};

/// Convert a values file of the Dapr Shared Helm chart to a `SharedInstance`; unsupported values
/// are reported on standard error
#[derive(clap::Args, Clone, Debug)]
pub struct Convert {
    /// Path of the Helm values file, or - to read standard input
    #[arg(short = 'f', long)]
    filename: PathBuf,
    /// Namespace to set on the generated `SharedInstance`
    #[arg(short, long)]
    namespace: Option<String>,
}

/// Error returned if a values file cannot be converted to a `SharedInstance`.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConvertError {
    /// Reading the values file or writing the result failed.
    #[error("failed to read {} or to write the result", .0.display())]
    Io(PathBuf, #[source] io::Error),
    /// The values file is not valid YAML.
    #[error("failed to parse the values file")]
    Yaml(#[from] trilby_config::yaml::YamlError),
    /// The values are invalid or contain unknown keys.
    #[error(transparent)]
    Values(#[from] ValuesError),
}

/// Runs the `convert` command and returns its exit code. Prints the `SharedInstance` to standard
/// output, and warnings and errors to standard error.
pub fn run(args: &Convert) -> ExitCode {
    let output = |text: &str| io::stdout().write_all(text.as_bytes());
    match convert_and_write(args, output) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print_error(&format!("error: {}", trilby_runtime::chain(&error)));
            ExitCode::FAILURE
        }
    }
}

fn convert_and_write(
    args: &Convert,
    mut output: impl FnMut(&str) -> io::Result<()>,
) -> Result<(), ConvertError> {
    let failed = |error| ConvertError::Io(args.filename.clone(), error);
    let values: Value = trilby_config::yaml::from_str(&read(&args.filename).map_err(failed)?)?;
    let (instance, warnings) = convert(values, args.namespace.as_deref())?;
    for warning in warnings {
        print_error(&format!("warning: {}: {}", warning.key, warning.text));
    }
    output(&trilby_config::yaml::to_string(&instance)?).map_err(failed)
}

fn read(path: &Path) -> io::Result<String> {
    if path == Path::new("-") {
        let mut text = String::new();
        io::stdin().read_to_string(&mut text)?;
        return Ok(text);
    }
    fs::read_to_string(path)
}

/// Prints a line to standard error. Write errors are ignored because there is nowhere to report
/// them.
fn print_error(text: &str) {
    let _ = writeln!(io::stderr(), "{text}");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert_file(text: &str) -> Result<String, ConvertError> {
        let folder = std::env::temp_dir().join(format!("values-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let filename = folder.join(format!("{}.yaml", text.len()));
        fs::write(&filename, text).unwrap();
        let args = Convert {
            filename,
            namespace: Some("bank".to_owned()),
        };
        let mut printed = String::new();
        convert_and_write(&args, |text| {
            printed.push_str(text);
            Ok(())
        })?;
        Ok(printed)
    }

    #[test]
    fn prints_shared_instance_manifest() {
        let printed = convert_file("shared:\n  appId: till\n  strategy: deployment\n").unwrap();
        let object: Value = trilby_config::yaml::from_str(&printed).unwrap();
        assert_eq!(object["apiVersion"], "trilby.dev/v1alpha1");
        assert_eq!(object["metadata"]["namespace"], "bank");
        assert_eq!(object["spec"]["replicas"], 1);
    }

    #[test]
    fn reports_missing_app_id_and_invalid_yaml() {
        let error = convert_file("shared:\n  appID: till\n").unwrap_err();
        assert!(
            trilby_runtime::chain(&error).contains("dapr.io/app-id is missing"),
            "{error}"
        );
        let error = convert_file("a: [\n").unwrap_err();
        assert!(matches!(error, ConvertError::Yaml(_)), "{error}");
    }
}
