//! Compares the two injectors on one pod.

use std::mem::discriminant;

use anyhow::Result;
use serde_json::json;

use super::{
    Injectors,
    cases::Case,
    difference::{Difference, differences},
    injector::ReviewResult,
};

/// The field path that is reported if the injectors give different kinds of response. For example,
/// one injector patches the pod and the other denies it.
const RESPONSE_PATH: &str = "response";

/// The path suffixes of the fields that the comparison ignores, because the two injectors differ in
/// them for every pod. Trilby sets the termination message policy explicitly, and
/// records the image for sidecar rollouts.
const IGNORED_PATHS: [&str; 2] = [".daprd.terminationMessagePolicy", "chosen-sidecar-image"];

/// The result of comparing the two injectors on one pod.
#[derive(Debug)]
pub(super) struct Finding {
    pub(super) case: String,
    pub(super) differences: Vec<Difference>,
    /// Dapr's and Trilby's lists of patch operations. Set only if the lists differ but produce the
    /// same pod.
    pub(super) orders: Option<[Vec<String>; 2]>,
    pub(super) validity: Validity,
    /// Defects in Trilby's response. A defect always fails the comparison, even if the case has an
    /// intended difference.
    pub(super) faults: Vec<String>,
}

/// Which of the two patched pods the API server accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Validity {
    Both,
    OnlyTrilby,
    OnlyDapr,
    Neither,
    /// At least one injector returned no patch, so the pods were not validated.
    Unpatched,
}

// === impl Finding ===

impl Finding {
    /// Sends the pod of `case` to both injectors and compares their responses.
    pub(super) async fn of(injectors: &Injectors<'_>, case: &Case) -> Result<Self> {
        let dapr = injectors.dapr.send_review(case, &case.pod).await?;
        let trilby = injectors.trilby.send_review(case, &case.pod).await?;
        let mut faults = Vec::from_iter(review_again(injectors, case, &trilby, "Trilby's").await?);
        faults.extend(review_again(injectors, case, &dapr, "Dapr's").await?);
        let (validity, rejection) = validity(injectors, case, &dapr, &trilby).await?;
        faults.extend(rejection);
        let differences = compare(&dapr, &trilby);
        let orders = [&dapr, &trilby].map(|result| {
            let mut order = result.order().to_vec();
            order.retain(|operation| !is_ignored(operation));
            order
        });
        let reordered = differences.is_empty() && orders[0] != orders[1];
        Ok(Self {
            case: case.name.clone(),
            differences,
            orders: reordered.then_some(orders),
            validity,
            faults,
        })
    }
}

fn is_ignored(path: &str) -> bool {
    IGNORED_PATHS.iter().any(|suffix| path.ends_with(suffix))
}

fn compare(dapr: &ReviewResult, trilby: &ReviewResult) -> Vec<Difference> {
    match (dapr.pod(), trilby.pod()) {
        (Some(dapr), Some(trilby)) => {
            let mut found = differences(dapr, trilby);
            found.retain(|difference| !is_ignored(&difference.at));
            found
        }
        // The text of a denial is not compared, because each implementation has its own wording.
        _ if discriminant(dapr) == discriminant(trilby) => vec![],
        _ => vec![Difference {
            at: RESPONSE_PATH.into(),
            dapr: json!(dapr.describe()),
            trilby: json!(trilby.describe()),
        }],
    }
}

/// Checks that Trilby's injector allows an already patched pod and leaves it unchanged. The API
/// server may send such a pod to the injector again. Returns a description of the defect if the
/// check fails.
async fn review_again(
    injectors: &Injectors<'_>,
    case: &Case,
    first: &ReviewResult,
    patched_by: &str,
) -> Result<Option<String>> {
    let Some(pod) = first.pod() else {
        return Ok(None);
    };
    let second = injectors.trilby.send_review(case, pod).await?;
    let unchanged = matches!(second, ReviewResult::Unpatched);
    Ok((!unchanged).then(|| {
        format!(
            "Trilby's response to a pod that already has {patched_by} patch: {}",
            second.describe()
        )
    }))
}

/// Validates both patched pods on the API server. Also returns a description of the defect if the
/// API server accepts Dapr's pod but rejects Trilby's.
async fn validity(
    injectors: &Injectors<'_>,
    case: &Case,
    dapr: &ReviewResult,
    trilby: &ReviewResult,
) -> Result<(Validity, Option<String>)> {
    let (Some(dapr), Some(trilby)) = (dapr.pod(), trilby.pod()) else {
        return Ok((Validity::Unpatched, None));
    };
    let dapr = injectors.dry_run.rejection(&case.namespace, dapr).await?;
    let trilby = injectors.dry_run.rejection(&case.namespace, trilby).await?;
    Ok(match (dapr, trilby) {
        (None, None) => (Validity::Both, None),
        (Some(_), None) => (Validity::OnlyTrilby, None),
        (Some(_), Some(_)) => (Validity::Neither, None),
        (None, Some(reason)) => {
            let fault = format!("the API server accepts Dapr's pod but rejects Trilby's: {reason}");
            (Validity::OnlyDapr, Some(fault))
        }
    })
}
