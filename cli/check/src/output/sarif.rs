//! SARIF 2.1.0 output, for code scanning tools.

use serde_json::{Value, json};
use trilby_check_core::{Finding, Report};
use trilby_diagnostics::{Reason, Severity};

use super::format_finding;

const SCHEMA: &str = "https://json.schemastore.org/sarif-2.1.0.json";

/// Renders all reports as one SARIF run. Omits findings below the severity `shown`.
pub(super) fn render(reports: &[Report], shown: Severity) -> Value {
    let findings = reports.iter().flat_map(|report| &report.findings);
    let findings = findings.filter(|finding| finding.severity >= shown);
    let gaps = reports.iter().flat_map(|report| &report.not_read);
    let gaps = gaps.map(|gap| {
        let text = format!("failed to read {}: {}", gap.source, gap.cause);
        json!({"level": "warning", "message": {"text": text}})
    });
    json!({
        "$schema": SCHEMA,
        "version": "2.1.0",
        "runs": [{
            "tool": {"driver": {
                "name": "trilby",
                "version": env!("CARGO_PKG_VERSION"),
                "informationUri": env!("CARGO_PKG_REPOSITORY"),
                "rules": Reason::FINDINGS.iter().copied().map(rule).collect::<Vec<_>>(),
            }},
            "invocations": [{
                "executionSuccessful": !reports.iter().any(Report::is_unreachable),
                "toolExecutionNotifications": gaps.collect::<Vec<_>>(),
            }],
            "results": findings.map(result).collect::<Vec<_>>(),
        }],
    })
}

const fn level(severity: Severity) -> &'static str {
    match severity {
        Severity::Critical => "error",
        Severity::Warning => "warning",
        Severity::Advice | Severity::Info => "note",
    }
}

fn rule(reason: Reason) -> Value {
    json!({
        "id": reason.name(),
        "shortDescription": {"text": reason.meaning()},
        "help": {"text": reason.remedy()},
        "helpUri": reason.documentation_url(),
        "defaultConfiguration": {"level": level(reason.severity())},
    })
}

/// Converts a file path to a URI. Escapes the characters that are common in file names and have a
/// special meaning in URIs.
fn uri(file: &str) -> String {
    let file = file.trim_start_matches("./").replace('%', "%25");
    file.replace(' ', "%20").replace('#', "%23")
}

/// Renders a finding. An object that does not come from a file has only a logical location.
fn result(finding: &Finding) -> Value {
    let name = finding.object.to_string();
    let mut location = json!({"logicalLocations": [{"fullyQualifiedName": name}]});
    if let Some(place) = &finding.place {
        location["physicalLocation"] = json!({
            "artifactLocation": {"uri": uri(&place.file)},
            "region": {"startLine": place.line},
        });
    }
    json!({
        "ruleId": finding.reason.name(),
        "level": level(finding.severity),
        "message": {"text": format_finding(finding)},
        "locations": [location],
    })
}
