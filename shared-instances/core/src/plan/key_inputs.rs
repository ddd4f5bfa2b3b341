//! The effect of an app's API keys on its shared instance.

use trilby_crds::api_key::ReceiveProtocol;
use trilby_crds::shared_instance::{Client, SharedInstance};
use trilby_model::shared::Names;

use super::exposure::{Exposure, Route};
use super::usage::Usage;
use crate::app::App;

/// The inputs that an app's API keys and clients contribute to its shared instance.
#[derive(Clone, Debug)]
pub(crate) struct KeyInputs {
    /// True if the app has a key. An expired key counts, so that its client gets a clear error.
    pub(crate) has_keys: bool,
    /// The protocol of the oldest key in use that may receive calls.
    pub(crate) receive: Option<ReceiveProtocol>,
    /// `None` if the app has no keys, or if no Gateway is configured.
    pub(crate) exposure: Option<Exposure>,
    pub(crate) clients: Vec<Client>,
}

// === impl KeyInputs ===

impl KeyInputs {
    pub(super) fn new(app: &App<'_>, instance: &SharedInstance, names: &Names) -> Self {
        let has_keys = app.admitted_keys().next().is_some();
        let receive = app.keys_in_use().find_map(|key| key.spec.receive);
        let exposure = match &app.registry.settings.gateway {
            Some(gateway) if has_keys => Some(Exposure::new(gateway, app, instance, names)),
            _ => None,
        };
        Self {
            has_keys,
            receive: receive.map(|receive| receive.protocol),
            exposure,
            clients: Usage::new(app, names).clients(),
        }
    }

    /// Returns the route from the Gateway, if the app should have one.
    pub(crate) fn route(&self) -> Option<&Route> {
        match self.exposure.as_ref()? {
            Exposure::Routed(route) => Some(route),
            Exposure::Impossible(_) => None,
        }
    }
}
