//! Compares the proxy's table of daprd's API with the source of the pinned Dapr release.

mod page;
mod routing_page;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use trilby_proxy_core::api::table::{Entry, Rule, TABLE};
use trilby_test_tools::module_source;

const DAPR: &str = "github.com/dapr/dapr";
const DURABLE_TASK: &str = "github.com/dapr/durabletask-go";

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the concatenated Go files in a directory of a module, without their tests.
fn source(module: &str, directory: &str) -> String {
    let directory = module_source(&workspace(), "dapr", module)
        .unwrap()
        .join(directory);
    let paths = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let is_code = |path: &PathBuf| {
        path.extension().is_some_and(|extension| extension == "go")
            && !path.to_string_lossy().ends_with("_test.go")
    };
    paths
        .filter(is_code)
        .map(|path| fs::read_to_string(path).unwrap())
        .collect()
}

/// Returns the code that is generated from the Protobuf files of the services that daprd serves.
fn generated() -> [String; 3] {
    [
        source(DAPR, "pkg/proto/runtime/v1"),
        source(DAPR, "pkg/proto/internals/v1"),
        source(DURABLE_TASK, "api/protos"),
    ]
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.split_once(end)?.0)
}

/// Returns a route as `METHOD /path`, with `{}` for each parameter.
fn normalized(method: &str, path: &str) -> String {
    let segments = path.split('/').map(|segment| {
        if segment.starts_with('{') {
            "{}"
        } else {
            segment
        }
    });
    format!(
        "{} {}",
        method.to_uppercase(),
        segments.collect::<Vec<_>>().join("/")
    )
}

/// Returns all texts that result from choosing one alternative in each segment of `pattern`.
fn expanded(pattern: &str) -> Vec<String> {
    let Some((first, rest)) = pattern.split_once('/') else {
        return pattern.split('|').map(str::to_owned).collect();
    };
    let with_rest = |first| {
        expanded(rest)
            .into_iter()
            .map(move |rest| format!("{first}/{rest}"))
    };
    first.split('|').flat_map(with_rest).collect()
}

fn assert_same(daprd: &BTreeSet<String>, table: &BTreeSet<String>) {
    let missing: Vec<_> = daprd.difference(table).collect();
    assert!(
        missing.is_empty(),
        "classify these in the table: {missing:#?}"
    );
    let obsolete: Vec<_> = table.difference(daprd).collect();
    assert!(
        obsolete.is_empty(),
        "remove these from the table: {obsolete:#?}"
    );
}

#[test]
#[ignore = "needs Dapr's source code"]
fn table_has_every_grpc_method() {
    let code = generated().concat();
    let constants = code.lines().filter(|line| {
        line.trim_start()
            .split(' ')
            .next()
            .is_some_and(|name| name.ends_with("_FullMethodName"))
    });
    let paths = constants.filter_map(|line| between(line, "= \"", "\""));
    // The app serves the callbacks.
    let daprd = paths
        .filter(|path| !path.contains(".AppCallback"))
        .map(str::to_owned);
    let table = TABLE.iter().flat_map(|entry| {
        entry
            .methods
            .iter()
            .map(|method| format!("{}{method}", entry.service))
    });
    assert_same(&daprd.collect(), &table.collect());
}

#[test]
#[ignore = "needs Dapr's source code"]
fn table_has_every_http_route() {
    let code = source(DAPR, "pkg/api/http");
    let mut daprd = BTreeSet::new();
    let endpoints: Vec<_> = code.split("\tMethods:").skip(1).collect();
    assert_eq!(endpoints.len(), code.matches("\tRoute:").count());
    for endpoint in endpoints {
        let route = between(between(endpoint, "Route:", "\n").unwrap(), "\"", "\"").unwrap();
        let constant = between(endpoint, "Version:", ",").unwrap().trim();
        let version = between(
            between(&code, &format!("\t{constant} "), "\n").unwrap(),
            "\"",
            "\"",
        )
        .unwrap();
        let methods = between(endpoint, "{", "}").unwrap().split(',');
        let methods =
            methods.map(|method| method.split_once("Method").map_or("*", |(_, name)| name));
        daprd.extend(methods.map(|method| normalized(method, &format!("/{version}/{route}"))));
    }
    let mut table = BTreeSet::new();
    for route in TABLE.iter().flat_map(|entry| entry.routes) {
        let (methods, pattern) = route.split_once(' ').unwrap();
        for path in expanded(pattern) {
            table.extend(methods.split('|').map(|method| normalized(method, &path)));
        }
    }
    assert_same(&daprd, &table);
}

#[test]
#[ignore = "needs Dapr's source code"]
fn table_knows_the_last_field_of_each_workflow_request() {
    let code = generated().concat();
    let mut table = BTreeMap::new();
    let mut daprd = BTreeMap::new();
    for Entry { rule, methods, .. } in TABLE {
        let (Rule::Workflow { last_field }
        | Rule::WorkflowStart { last_field }
        | Rule::Rerun { last_field }) = rule
        else {
            continue;
        };
        for method in *methods {
            let request =
                between(&code, &format!("\t{method}(ctx context.Context, in *"), ",").unwrap();
            let fields = between(&code, &format!("\ntype {request} struct {{"), "\n}").unwrap();
            let tags = fields
                .lines()
                .filter_map(|line| between(line, "protobuf:\"", "\""));
            let numbers = tags.map(|tag| tag.split(',').nth(1).unwrap().parse::<u32>().unwrap());
            daprd.insert(method, numbers.max().unwrap());
            table.insert(method, *last_field);
        }
    }
    // Dapr 1.19 adds `enforceUniqueInstanceId`, which names no other app (Python SDK 1.19.0).
    assert_eq!(daprd.insert(&"StartInstance", 10), Some(9));
    assert_eq!(table, daprd);
}
