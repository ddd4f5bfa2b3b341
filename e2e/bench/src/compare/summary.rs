//! Summarizes the findings of all cases.

use std::fmt::{self, Display, Formatter};

use serde_json::{Value, json};

use super::{
    cases::Intended,
    difference::Difference,
    finding::{Finding, Validity},
};

/// Maximum length of a printed value, in characters.
const MAX_VALUE_LEN: usize = 300;

/// The findings of all cases, together with the intended differences.
pub(super) struct Summary<'a> {
    findings: &'a [Finding],
    intended: &'a [Intended],
}

// === impl Summary ===

impl<'a> Summary<'a> {
    pub(super) const fn new(findings: &'a [Finding], intended: &'a [Intended]) -> Self {
        Self { findings, intended }
    }

    /// Returns one line per problem. A problem is an unintended difference between the injectors,
    /// an intended difference that did not occur, or a defect in Trilby's response.
    pub(super) fn problems(&self) -> Vec<String> {
        let unexpected = self.findings.iter().flat_map(|finding| {
            let differences = finding
                .differences
                .iter()
                .filter(|difference| !self.is_intended(finding, difference))
                .map(|difference| format!("{}: {}", finding.case, format_difference(difference)));
            let faults = finding
                .faults
                .iter()
                .map(|fault| format!("{}: {fault}", finding.case));
            differences.chain(faults)
        });
        unexpected.chain(self.missed()).collect()
    }

    /// Returns the main counts as a sentence.
    pub(super) fn outcome(&self) -> String {
        let total = self.findings.len();
        let equal = self.count(|finding| finding.differences.is_empty());
        let problems = self.problems().len();
        format!("{equal} of {total} pods are equal. {problems} differences are unintended.")
    }

    /// Returns a message for each case in which an intended difference did not occur.
    fn missed(&self) -> impl Iterator<Item = String> {
        self.intended.iter().flat_map(|intended| {
            let missed = intended
                .cases
                .iter()
                .filter(|case| !self.occurs(intended, case));
            missed.map(|case| format!("{case}: did not differ as intended ({})", intended.name))
        })
    }

    fn occurs(&self, intended: &Intended, case: &str) -> bool {
        let mut findings = self.findings.iter().filter(|finding| finding.case == case);
        findings.any(|finding| {
            let mut differences = finding.differences.iter();
            differences.any(|difference| intended.covers(case, &difference.at))
        })
    }

    fn is_intended(&self, finding: &Finding, difference: &Difference) -> bool {
        let mut intended = self.intended.iter();
        intended.any(|entry| entry.covers(&finding.case, &difference.at))
    }

    fn count(&self, predicate: impl Fn(&Finding) -> bool) -> usize {
        self.findings
            .iter()
            .filter(|finding| predicate(finding))
            .count()
    }

    fn counts(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut line = |label: &str, count: usize| writeln!(f, "{label:<36} {count:>4}");
        let equal = self.count(|finding| finding.differences.is_empty());
        line("pods", self.findings.len())?;
        line("  equal", equal)?;
        line(
            "    in a different order",
            self.count(|finding| finding.orders.is_some()),
        )?;
        line("  different", self.findings.len() - equal)?;
        line(
            "patched by both",
            self.count(|finding| finding.validity != Validity::Unpatched),
        )?;
        for (label, validity) in [
            ("  both accepted by the API server", Validity::Both),
            ("  only Trilby's accepted", Validity::OnlyTrilby),
            ("  only Dapr's accepted", Validity::OnlyDapr),
            ("  neither accepted", Validity::Neither),
        ] {
            line(label, self.count(|finding| finding.validity == validity))?;
        }
        Ok(())
    }

    fn reasons(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "\nIntended differences:")?;
        for intended in self.intended {
            let pods = intended.cases.len();
            let name = &intended.name;
            let reason = &intended.reason;
            writeln!(f, "{pods:>4} {name}: {reason}")?;
        }
        Ok(())
    }

    fn orders(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "\nOperations in a different order, with the same result:"
        )?;
        for finding in self.findings {
            let mut pairs = finding
                .orders
                .iter()
                .flat_map(|[dapr, trilby]| dapr.iter().zip(trilby));
            if let Some((dapr, trilby)) = pairs.find(|(dapr, trilby)| dapr != trilby) {
                let case = &finding.case;
                writeln!(f, "     {case}: Dapr {dapr}, Trilby {trilby}")?;
            }
        }
        Ok(())
    }
}

impl Display for Summary<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.counts(f)?;
        self.reasons(f)?;
        self.orders(f)
    }
}

fn format_difference(difference: &Difference) -> String {
    let (dapr, trilby) = trimmed(&difference.dapr, &difference.trilby);
    let [dapr, trilby] = [dapr, trilby].map(|value| {
        let text = value.to_string();
        text.chars().take(MAX_VALUE_LEN).collect::<String>()
    });
    format!("{}: Dapr {dapr}, Trilby {trilby}", difference.at)
}

/// If both values are lists, removes the leading and trailing items that they have in common.
/// Otherwise, returns the values unchanged.
fn trimmed(dapr: &Value, trilby: &Value) -> (Value, Value) {
    let (Value::Array(a), Value::Array(b)) = (dapr, trilby) else {
        return (dapr.clone(), trilby.clone());
    };
    let begin = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    let a = &a[begin..];
    let b = &b[begin..];
    let back = a.iter().rev();
    let other = b.iter().rev();
    let end = back.zip(other).take_while(|(a, b)| a == b).count();
    (json!(a[..a.len() - end]), json!(b[..b.len() - end]))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn finding(at: Option<&str>) -> Finding {
        let difference = |at: &str| Difference {
            at: at.into(),
            dapr: json!(1),
            trilby: json!(2),
        };
        Finding {
            case: "c".into(),
            differences: at.map(difference).into_iter().collect(),
            orders: None,
            validity: Validity::Both,
            faults: vec![],
        }
    }

    #[rstest]
    #[case::as_intended(Some("a.b"), &[])]
    #[case::at_another_path(Some("x"), &["c: x: Dapr 1, Trilby 2", "c: did not differ as intended (n)"])]
    #[case::no_difference(None, &["c: did not differ as intended (n)"])]
    fn reports_unintended_and_missing_differences(
        #[case] at: Option<&str>,
        #[case] expected: &[&str],
    ) {
        let intended: Vec<Intended> =
            trilby_config::yaml::from_str("[{name: n, reason: r, cases: [c], at: [a]}]").unwrap();
        let findings = [finding(at)];
        assert_eq!(Summary::new(&findings, &intended).problems(), expected);
    }

    #[test]
    fn prints_only_the_differing_items_of_lists() {
        let difference = Difference {
            at: "args".into(),
            dapr: json!(["a", "b", "c"]),
            trilby: json!(["a", "c"]),
        };
        assert_eq!(
            format_difference(&difference),
            "args: Dapr [\"b\"], Trilby []"
        );
    }

    #[test]
    fn reports_faults() {
        let broken = Finding {
            faults: vec!["broken".into()],
            ..finding(None)
        };
        assert_eq!(Summary::new(&[broken], &[]).problems(), ["c: broken"]);
    }
}
