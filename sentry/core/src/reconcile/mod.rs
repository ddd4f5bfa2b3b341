//! What to do about the certificate authority, by what its store holds.
//!
//! A bundle that somebody put in place is never overwritten. A store that holds only a part of
//! one is an error that names what is missing; only an empty store gets a new authority.

pub(crate) mod names;
mod tokens;

use std::collections::BTreeMap;

use crate::bundle::{Bundle, Parts};
use crate::rotation::{BundleEvent, ExpiryStage, Rotation, STATE_KEY, State};
use crate::{Error, Result, pem};

pub use crate::ca::{Ca, CaConfig, Inputs, RotationRequest};
pub use names::{Names, Texts, Writes};

/// What was read.
#[derive(Debug, Clone, Default)]
pub struct Observed {
    /// The store.
    pub store: Texts,
    /// What a cluster has besides; only there authorities are rotated.
    pub cluster: Option<ObservedCluster>,
}

/// What a cluster has besides the Secret's data.
#[derive(Debug, Clone, Default)]
pub struct ObservedCluster {
    /// The `ConfigMap`, from which others read anchors and key set.
    pub config_map: BTreeMap<String, String>,
    /// What people ask for.
    pub request: RotationRequest,
}

/// What is to be done, in this order.
#[derive(Debug)]
pub struct Plan {
    /// Texts to write to the store, in this order: whoever sees the anchors finds the rest.
    pub store: Writes,
    /// Texts to write to the `ConfigMap`.
    pub config_map: BTreeMap<String, String>,
    /// What to tell people.
    pub events: Vec<BundleEvent>,
    /// What to use.
    pub ca: Ca,
    /// Where its bundle comes from.
    pub origin: Origin,
}

/// Where a bundle comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// From the store, perhaps rotated.
    Store,
    /// From what was remembered: the store lost it.
    Memory,
    /// It is new. No running sidecar may depend on another one.
    New,
}

/// What to sign with from now on, what is remembered of earlier authorities, and what to tell.
type Authority = (Parts, Option<State>, Vec<BundleEvent>, Origin);

/// Decides what to use, to write and to tell.
///
/// # Errors
/// Says what of the store is wrong, or what is missing.
pub fn plan(observed: &Observed, inputs: &Inputs<'_>) -> Result<Plan> {
    let names = inputs.config.names.or_tls(&observed.store);
    let stored = names.parts(&observed.store)?;
    let stored_state = observed.store.get(STATE_KEY).map(|text| State::read(text));
    let is_unreadable = matches!(stored_state, Some(Err(_)));
    let stored_state = stored_state.and_then(Result::ok);
    let authority = authority(observed, stored.clone(), stored_state.clone(), inputs)?;
    let (parts, state, mut events, origin) = authority;
    let bundle = load(&parts, inputs)?;
    let tokens = tokens::decide(&observed.store, &names, inputs);
    let (tokens, token_texts) =
        tokens.map_err(|error| error.during("the key or key set of JWTs is not usable"))?;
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
    store.extend(token_texts);
    let mut config_map = BTreeMap::new();
    if let Some(cluster) = &observed.cluster {
        let anchors = String::from_utf8_lossy(&parts.anchors).into_owned();
        let key_set = tokens.as_ref().map(|signer| signer.key_set().to_owned());
        config_map.extend([(names.anchors, anchors)]);
        config_map.extend(key_set.map(|key_set| (names.key_set, key_set)));
        // To the byte: the original takes any difference for a reason to replace the bundle.
        config_map.retain(|name, text| cluster.config_map.get(name) != Some(text));
        if store.is_empty() && !config_map.is_empty() {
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
    bundle.map_err(|error| error.during("the trust bundle is not usable"))
}

fn authority(
    observed: &Observed,
    stored: Option<Parts>,
    state: Option<State>,
    inputs: &Inputs<'_>,
) -> Result<Authority> {
    let Some(cluster) = &observed.cluster else {
        let (parts, origin) = match (stored, inputs.in_use) {
            (Some(parts), _) => (parts, Origin::Store),
            (None, Some(ca)) => (ca.parts.clone(), Origin::Memory),
            (None, None) => (inputs.generate()?, Origin::New),
        };
        return Ok((parts, None, Vec::new(), origin));
    };
    // A tool that writes the Secret as a whole takes away what is remembered there; then what this
    // process remembers counts.
    let state = state.or_else(|| inputs.in_use.map(Ca::memory));
    let Some(parts) = stored else {
        let remembered = state.as_ref().and_then(|state| state.kept.clone());
        return match remembered {
            Some(parts) => Ok((parts, state, vec![BundleEvent::emptied()], Origin::Memory)),
            None => first(cluster, state, inputs),
        };
    };
    let loaded = load(&parts, inputs);
    let ended = loaded.as_ref().is_err_and(Error::is_expired);
    if !ended {
        loaded?;
    }
    let mut rotation = Rotation::new(parts.clone(), state.clone(), &cluster.request, inputs)?;
    let published = cluster.config_map.get(&inputs.config.names.anchors);
    let published = published.map_or("", String::as_str);
    let changed = !ended && rotation.reconcile(published)?;
    let rotates = inputs.rotates || rotation.is_late();
    if rotates {
        rotation.advance()?;
    }
    if !changed && !rotates {
        return Ok((parts, state, Vec::new(), Origin::Store));
    }
    let (parts, state, events) = rotation.finish();
    Ok((parts, Some(state), events, Origin::Store))
}

/// An authority where there was none, with its successor.
fn first(
    cluster: &ObservedCluster,
    state: Option<State>,
    inputs: &Inputs<'_>,
) -> Result<Authority> {
    let published = cluster.config_map.get(&inputs.config.names.anchors);
    let tells_of_a_root = |text: &String| pem::certificates(text.as_bytes()).is_ok();
    if !cluster.request.forget && published.is_some_and(tells_of_a_root) {
        return Err(Error::LostSecret);
    }
    let mut rotation = Rotation::new(inputs.generate()?, state, &cluster.request, inputs)?;
    rotation.advance()?;
    // To begin is nothing to tell.
    let (parts, state, _) = rotation.finish();
    Ok((parts, Some(state), Vec::new(), Origin::New))
}
