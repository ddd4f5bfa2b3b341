//! Reconciles the CA with its store, which is either the trust bundle Secret or a set of files.
//!
//! Sentry never overwrites a user-provided trust bundle. If a bundle is incomplete, the error
//! message lists the missing parts. A new CA is generated only if the store is empty.

mod tokens;

use std::collections::BTreeMap;

use crate::bundle::{Bundle, Parts};
use crate::ca::{ExpiryStage, STATE_KEY, State};
use crate::rotation::{BundleEvent, Rotation};
use crate::{Error, Result, pem};

pub use crate::ca::{Ca, CaConfig, Entries, Inputs, Names, RotationRequest, Writes};

/// The stored state that reconciliation starts from.
#[derive(Debug, Clone, Default)]
pub struct Observed {
    /// Contents of the Secret or of the credential files.
    pub store: Entries,
    /// Additional state in Kubernetes mode, or `None` in standalone mode. The CA is only rotated in
    /// Kubernetes mode.
    pub cluster: Option<ObservedCluster>,
}

/// State that is read from Kubernetes in addition to the Secret's data.
#[derive(Debug, Clone, Default)]
pub struct ObservedCluster {
    /// Data of the `ConfigMap` in which sentry publishes the trust anchors and the JWKS.
    pub config_map: BTreeMap<String, String>,
    /// Actions requested by annotations on the Secret.
    pub request: RotationRequest,
}

/// The result of reconciliation. The caller must apply the fields in the order in which they are
/// declared.
#[derive(Debug)]
pub struct Plan {
    /// Entries to write to the store, in order. The issuer's key and chain are written before the
    /// trust anchors. A reader that sees the trust anchors can therefore also read the key and
    /// chain.
    pub store: Writes,
    /// Entries to write to the `ConfigMap`.
    pub config_map: BTreeMap<String, String>,
    /// Events to publish and log.
    pub events: Vec<BundleEvent>,
    /// The CA to sign with from now on.
    pub ca: Ca,
    /// Where the trust bundle of `ca` came from.
    pub origin: Origin,
}

/// The origin of the trust bundle that a [`Plan`] activates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The bundle was read from the store and possibly rotated.
    Store,
    /// The bundle was missing from the store. Sentry restored the bundle from the rotation state or
    /// from the active CA.
    Memory,
    /// The bundle was newly generated. The caller must check that no running sidecar depends on an
    /// earlier CA.
    New,
}

/// The outcome of choosing a CA. The tuple holds the signing bundle, the updated rotation state,
/// the Events to publish, and the bundle's origin.
type CaDecision = (Parts, Option<State>, Vec<BundleEvent>, Origin);

/// Decides which CA to use, which entries to write and which Events to publish.
///
/// # Errors
/// Fails if the stored trust bundle, JWT signing key or JWKS is invalid or incomplete.
pub fn plan(observed: &Observed, inputs: &Inputs<'_>) -> Result<Plan> {
    let names = inputs.config.names.or_tls(&observed.store);
    let stored = names.parts(&observed.store)?;
    let stored_state = observed.store.get(STATE_KEY).map(|text| State::read(text));
    let is_unreadable = matches!(stored_state, Some(Err(_)));
    let stored_state = stored_state.and_then(Result::ok);
    let decision = decide_ca(observed, stored.clone(), stored_state.clone(), inputs)?;
    let (parts, state, mut events, origin) = decision;
    let bundle = load(&parts, inputs)?;
    let tokens = tokens::decide(&observed.store, &names, inputs);
    let (tokens, token_writes) =
        tokens.map_err(|error| error.during("failed to load the JWT signing key or JWKS"))?;
    let mut store = Vec::new();
    if stored.as_ref() != Some(&parts) || state != stored_state {
        store.push((names.issuer_key.clone(), parts.issuer_key.clone()));
        let chain = parts.issuer_chain.clone();
        store.push((names.issuer_chain.clone(), chain.into()));
        store.push((names.anchors.clone(), parts.anchors.clone().into()));
        if let Some(state) = &state {
            store.push((STATE_KEY.to_owned(), state.write().map_err(Error::State)?));
        }
        events.extend(is_unreadable.then(BundleEvent::state_lost));
    }
    store.extend(token_writes);
    let mut config_map = BTreeMap::new();
    if let Some(cluster) = &observed.cluster {
        let anchors = String::from_utf8_lossy(&parts.anchors).into_owned();
        let key_set = tokens.as_ref().map(|signer| signer.key_set().to_owned());
        config_map.extend([(names.anchors, anchors)]);
        config_map.extend(key_set.map(|key_set| (names.key_set, key_set)));
        // Compare byte for byte, because Dapr's sentry replaces the bundle if it finds any
        // difference.
        config_map.retain(|name, text| cluster.config_map.get(name) != Some(text));
        // A replica that has just changed the Secret is about to write the `ConfigMap` too.
        let is_changing = inputs.in_use.is_some_and(|ca| ca.parts != parts);
        if store.is_empty() && !is_changing && !config_map.is_empty() {
            events.push(BundleEvent::repaired(config_map.keys()));
        }
    }
    let end = bundle.path_not_after();
    let expiry = ExpiryStage::of(bundle.issuer_not_before, end, inputs.now);
    if expiry.is_some() && expiry != inputs.in_use.and_then(|ca| ca.expiry) {
        events.push(BundleEvent::expires(end));
    }
    let ca = Ca {
        bundle,
        tokens,
        parts,
        state,
        expiry,
    };
    Ok(Plan {
        store,
        config_map,
        events,
        ca,
        origin,
    })
}

fn load(parts: &Parts, inputs: &Inputs<'_>) -> Result<Bundle> {
    let bundle = Bundle::load(parts, inputs.now);
    bundle.map_err(|error| error.during("failed to load the trust bundle"))
}

fn decide_ca(
    observed: &Observed,
    stored: Option<Parts>,
    state: Option<State>,
    inputs: &Inputs<'_>,
) -> Result<CaDecision> {
    let Some(cluster) = &observed.cluster else {
        let (parts, origin) = match (stored, inputs.in_use) {
            (Some(parts), _) => (parts, Origin::Store),
            (None, Some(ca)) => (ca.parts.clone(), Origin::Memory),
            (None, None) => (inputs.generate()?, Origin::New),
        };
        return Ok((parts, None, Vec::new(), origin));
    };
    // A tool that replaces the whole Secret also deletes the rotation state. In that case, fall
    // back to the state in memory.
    let state = state.or_else(|| inputs.in_use.map(Ca::remembered_state));
    let Some(parts) = stored else {
        let remembered = state.as_ref().and_then(|state| state.kept.clone());
        return match remembered {
            Some(parts) => Ok((parts, state, vec![BundleEvent::emptied()], Origin::Memory)),
            None => initialize_ca(cluster, state, inputs),
        };
    };
    let loaded = load(&parts, inputs);
    let expired = loaded.as_ref().is_err_and(Error::is_expired);
    if !expired {
        loaded?;
    }
    let mut rotation = Rotation::new(parts.clone(), state.clone(), &cluster.request, inputs)?;
    let published = cluster.config_map.get(&inputs.config.names.anchors);
    let published = published.map_or("", String::as_str);
    let changed = !expired && rotation.reconcile(published)?;
    let rotates = inputs.rotates || rotation.is_overdue();
    if rotates {
        rotation.advance()?;
    }
    if !changed && !rotates {
        return Ok((parts, state, Vec::new(), Origin::Store));
    }
    let (parts, state, events) = rotation.finish();
    Ok((parts, Some(state), events, Origin::Store))
}

/// Generates the first CA for an empty Secret. If automatic rotation is enabled, also generates the
/// CA that will replace the first CA.
fn initialize_ca(
    cluster: &ObservedCluster,
    state: Option<State>,
    inputs: &Inputs<'_>,
) -> Result<CaDecision> {
    let published = cluster.config_map.get(&inputs.config.names.anchors);
    let has_certificate = |text: &String| pem::certificates(text.as_bytes()).is_ok();
    if !cluster.request.forget && published.is_some_and(has_certificate) {
        return Err(Error::LostSecret);
    }
    let mut rotation = Rotation::new(inputs.generate()?, state, &cluster.request, inputs)?;
    rotation.advance()?;
    // The initial setup publishes no Events.
    let (parts, state, _) = rotation.finish();
    Ok((parts, Some(state), Vec::new(), Origin::New))
}
