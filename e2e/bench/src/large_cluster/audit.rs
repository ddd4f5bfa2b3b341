//! Counts the control plane's requests in the API server's audit log.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    fmt,
    fs::{self, File},
    io::{BufRead, BufReader},
    mem,
    path::Path,
};

use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::json;

use crate::service::NAMESPACE;

/// Number of verb and resource pairs that the table shows for each service.
const TOP_PAIRS: usize = 5;

/// Reads the audit log while the API server appends to it.
pub(super) struct AuditLog {
    reader: BufReader<File>,
    /// The start of a line that the API server has not finished yet.
    line: String,
    requests: Requests,
}

/// The requests of one phase.
#[derive(Debug, Default)]
pub(super) struct Requests(Vec<Request>);

/// The classes of requests, in the order of the table's columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    Watch,
    Lease,
    StatusWrite,
    Event,
    OtherWrite,
    /// Any other request. This includes reviews, which store nothing.
    Read,
}

/// The relevant fields of an `audit.k8s.io/v1` Event.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Request {
    verb: String,
    user: User,
    /// Empty for a request that concerns no resource, such as discovery.
    #[serde(default)]
    object_ref: Object,
}

#[derive(Debug, Deserialize)]
struct User {
    username: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Object {
    resource: String,
    subresource: String,
    name: String,
}

// === impl AuditLog ===

impl AuditLog {
    /// Creates an empty log in `folder`. Also returns the flags that make an API server record the
    /// arrival of each request from the control plane's service accounts.
    pub(super) fn create(folder: &Path) -> Result<(Self, Vec<String>)> {
        let policy = json!({"apiVersion": "audit.k8s.io/v1", "kind": "Policy",
            "omitStages": ["ResponseStarted", "ResponseComplete", "Panic"],
            "rules": [{"level": "Metadata",
                "userGroups": [format!("system:serviceaccounts:{NAMESPACE}")]}]});
        let [policy_file, log] = ["audit-policy.json", "audit.log"].map(|name| folder.join(name));
        fs::write(&policy_file, policy.to_string())?;
        File::create(&log)?;
        let flags = vec![
            format!("--audit-policy-file={}", policy_file.display()),
            format!("--audit-log-path={}", log.display()),
            // The unit is MiB. The reader cannot follow a rotated log.
            "--audit-log-maxsize=100000".into(),
        ];
        let audit = Self {
            reader: BufReader::new(File::open(log)?),
            line: String::new(),
            requests: Requests::default(),
        };
        Ok((audit, flags))
    }

    /// Returns the requests that have arrived since the last call of [`Self::take`].
    pub(super) fn peek(&mut self) -> Result<&Requests> {
        while self.reader.read_line(&mut self.line)? > 0 && self.line.ends_with('\n') {
            let request = serde_json::from_str(&self.line);
            self.requests
                .0
                .push(request.context("failed to parse the audit log")?);
            self.line.clear();
        }
        Ok(&self.requests)
    }

    /// Like [`Self::peek`], but also starts a new phase.
    pub(super) fn take(&mut self) -> Result<Requests> {
        self.peek()?;
        Ok(mem::take(&mut self.requests))
    }
}

// === impl Class ===

impl Class {
    pub(super) const ALL: [Self; 6] = [
        Self::Watch,
        Self::Lease,
        Self::StatusWrite,
        Self::Event,
        Self::OtherWrite,
        Self::Read,
    ];
    pub(super) const WRITES: [Self; 3] = [Self::StatusWrite, Self::Event, Self::OtherWrite];
}

// === impl Request ===

impl Request {
    fn class(&self) -> Class {
        let object = &self.object_ref;
        match (&*self.verb, &*object.resource) {
            ("watch", _) => Class::Watch,
            (_, "leases") => Class::Lease,
            ("get" | "list", _) => Class::Read,
            (_, resource) if resource.ends_with("reviews") => Class::Read,
            (_, "events") => Class::Event,
            _ if object.subresource == "status" => Class::StatusWrite,
            _ => Class::OtherWrite,
        }
    }

    fn service_account(&self) -> &str {
        self.user.username.rsplit(':').next().unwrap_or_default()
    }

    fn verb_and_resource(&self) -> String {
        let verb = &self.verb;
        let object = &self.object_ref;
        match (&*object.resource, &*object.subresource) {
            ("", _) => format!("{verb} (no resource)"),
            (resource, "") => format!("{verb} {resource}"),
            (resource, subresource) => format!("{verb} {resource}/{subresource}"),
        }
    }
}

// === impl Requests ===

impl Requests {
    pub(super) fn count(&self, classes: &[Class]) -> usize {
        let requests = self.0.iter();
        let matching = requests.filter(|request| classes.contains(&request.class()));
        matching.count()
    }

    /// Removes the requests for objects with this name.
    pub(super) fn without(mut self, name: &str) -> Self {
        self.0.retain(|request| request.object_ref.name != name);
        self
    }
}

/// Formats a Markdown table with a row for each service.
impl fmt::Display for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns = "Watches | Leases | Status writes | Events | Other writes | Other reads";
        writeln!(f, "| Service | {columns} | Top writes | Top others |")?;
        writeln!(f, "|---|--:|--:|--:|--:|--:|--:|---|---|")?;
        let mut services = BTreeMap::<_, Vec<_>>::new();
        for request in &self.0 {
            let service = request.service_account();
            services.entry(service).or_default().push(request);
        }
        for (service, requests) in services {
            write!(f, "| {service} ")?;
            for class in Class::ALL {
                let matching = requests.iter().filter(|request| request.class() == class);
                write!(f, "| {} ", matching.count())?;
            }
            let is_write = |request: &&Request| Class::WRITES.contains(&request.class());
            let parts: (Vec<_>, Vec<_>) = requests.into_iter().partition(is_write);
            let [writes, others] = <[_; 2]>::from(parts)
                .map(|part| most_frequent(part.into_iter().map(Request::verb_and_resource)));
            writeln!(f, "| {writes} | {others} |")?;
        }
        Ok(())
    }
}

/// Returns a comma-separated list of the most frequent items and their counts.
pub(super) fn most_frequent(items: impl Iterator<Item = String>) -> String {
    let mut counts = BTreeMap::<_, usize>::new();
    for item in items {
        *counts.entry(item).or_default() += 1;
    }
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| Reverse(*count));
    let top = counts.iter().take(TOP_PAIRS);
    let top: Vec<_> = top.map(|(item, count)| format!("{count} {item}")).collect();
    top.join(", ")
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use rstest::rstest;

    use super::*;

    fn line(verb: &str, resource: &str, subresource: &str) -> String {
        let user = json!({"username": "system:serviceaccount:dapr-system:dapr-operator"});
        let object = json!({"resource": resource, "subresource": subresource});
        json!({"verb": verb, "user": user, "objectRef": object}).to_string()
    }

    #[rstest]
    #[case("watch", "leases", "", Class::Watch)]
    #[case("update", "leases", "", Class::Lease)]
    #[case("get", "components", "status", Class::Read)]
    #[case("create", "tokenreviews", "", Class::Read)]
    #[case("patch", "components", "status", Class::StatusWrite)]
    #[case("create", "events", "", Class::Event)]
    #[case("delete", "services", "", Class::OtherWrite)]
    fn classifies_requests(
        #[case] verb: &str,
        #[case] resource: &str,
        #[case] subresource: &str,
        #[case] class: Class,
    ) {
        let request: Request = serde_json::from_str(&line(verb, resource, subresource)).unwrap();
        assert_eq!(request.class(), class);
    }

    #[test]
    fn counts_each_line_once_even_if_it_is_written_in_parts() {
        let folder = tempfile::tempdir().unwrap();
        let (mut log, _) = AuditLog::create(folder.path()).unwrap();
        let mut file = File::create(folder.path().join("audit.log")).unwrap();
        let line = line("get", "secrets", "");
        let (start, end) = line.split_at(20);
        write!(file, "{line}\n{start}").unwrap();
        assert_eq!(log.take().unwrap().count(&Class::ALL), 1);
        writeln!(file, "{end}\n{line}").unwrap();
        let row = "| dapr-operator | 0 | 0 | 0 | 0 | 0 | 2 |  | 2 get secrets |\n";
        assert!(log.take().unwrap().to_string().ends_with(row));
    }
}
