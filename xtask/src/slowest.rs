//! Lists the slowest tests from nextest's `JUnit` reports (see `.config/nextest.toml`).

use std::{fs, path::Path, time::SystemTime};

const MAX_LISTED: usize = 10;

/// Prints the slowest tests across all nextest profiles that ran after `since`.
pub(crate) fn print(workspace: &Path, since: SystemTime) {
    let profiles = fs::read_dir(workspace.join("target/nextest"));
    let reports = profiles
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| {
            let file = entry.path().join("junit.xml");
            if file.metadata().ok()?.modified().ok()? < since {
                return None;
            }
            fs::read_to_string(file).ok()
        });
    let slowest = slowest(&reports.collect::<String>());
    if !slowest.is_empty() {
        println!("\nseconds  slowest tests");
    }
    for (seconds, name) in slowest {
        println!("{seconds:>7.1}  {name}");
    }
}

fn slowest(junit: &str) -> Vec<(f32, String)> {
    let cases = junit.split("<testcase").skip(1).filter_map(|case| {
        let attribute = |name| case.split_once(&format!(" {name}=\""))?.1.split('"').next();
        let name = format!("{} {}", attribute("classname")?, attribute("name")?);
        Some((attribute("time")?.parse().ok()?, name))
    });
    let mut cases: Vec<(f32, _)> = cases.collect();
    cases.sort_by(|a, b| b.0.total_cmp(&a.0));
    cases.truncate(MAX_LISTED);
    cases
}

#[cfg(test)]
mod tests {
    #[test]
    fn sorts_slowest_first() {
        let junit = r#"<testsuite name="s" time="99"><testcase name="a" classname="x" time="2.5"/>
            <testcase name="b" classname="y" timestamp="t" time="10.0"></testcase>"#;
        let expected = [(10.0, "y b".to_owned()), (2.5, "x a".to_owned())];
        assert_eq!(super::slowest(junit), expected);
    }
}
