//! Prints the results of a suite, and passes them to `cargo xtask qualify`.
//!
//! Each function prints its text. If [`VARIABLE`] names a directory, the function also appends the
//! text to a file there, so all processes of a suite contribute to one [`Summary`].

use std::{
    collections::BTreeMap,
    env,
    fmt::Display,
    fs::{self, File},
    io::{self, Write},
    path::Path,
};

use anyhow::Result;
use serde::{Deserialize, Serialize};

/// The environment variable that names the directory of the summary.
pub const VARIABLE: &str = "TRILBY_SUMMARY";

const OUTCOME: &str = "outcome";
const PROBLEMS: &str = "problems";
const FLAKY: &str = "flaky";
/// The file of a table has this prefix, followed by the name of the table.
const TABLE_PREFIX: &str = "table-";

/// Everything that one run of a suite has reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The sentences passed to [`outcome`].
    pub outcome: Vec<String>,
    /// The lines passed to [`problem`].
    pub problems: Vec<String>,
    /// The names passed to [`flaky`].
    pub flaky: Vec<String>,
    /// The lines passed to [`table`], by the name of their table.
    pub tables: BTreeMap<String, Vec<String>>,
}

/// Reports a main figure of the suite, as a complete sentence.
pub fn outcome(sentence: impl Display) {
    report(OUTCOME, sentence);
}

/// Reports one reason for which the suite fails.
pub fn problem(description: impl Display) {
    report(PROBLEMS, description);
}

/// Reports a test case that passed only when it was repeated.
pub fn flaky(case: impl Display) {
    report(FLAKY, case);
}

/// Appends lines to the Markdown table `name`. The first lines must be the header.
pub fn table(name: &str, lines: impl Display) {
    report(&format!("{TABLE_PREFIX}{name}"), lines);
}

#[expect(clippy::expect_used, reason = "a result must not be lost silently")]
fn report(file: &str, text: impl Display) {
    let text = text.to_string();
    let text = text.trim_end();
    println!("{text}");
    if let Some(folder) = env::var_os(VARIABLE) {
        append(&Path::new(&folder).join(file), text).expect("failed to write the summary");
    }
}

fn append(file: &Path, text: &str) -> io::Result<()> {
    let mut file = File::options().create(true).append(true).open(file)?;
    // A single write keeps the lines of concurrent tests apart.
    file.write_all(format!("{text}\n").as_bytes())
}

impl Summary {
    /// Reads the directory that [`VARIABLE`] named during a run.
    pub fn read(folder: &Path) -> Result<Self> {
        let mut summary = Self::default();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let text = fs::read_to_string(entry.path())?;
            let lines = text.lines().map(str::to_owned).collect();
            match &*entry.file_name().to_string_lossy() {
                OUTCOME => summary.outcome = lines,
                PROBLEMS => summary.problems = lines,
                FLAKY => summary.flaky = lines,
                file => {
                    let name = file.trim_start_matches(TABLE_PREFIX);
                    summary.tables.insert(name.to_owned(), lines);
                }
            }
        }
        Ok(summary)
    }
}
