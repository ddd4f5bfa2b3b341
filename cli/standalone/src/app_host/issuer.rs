//! The server's side: grants permits, and issues tokens to app hosts.

use std::{net::SocketAddr, path::PathBuf};

use anyhow::{Result, ensure};
use axum::{
    Router,
    extract::{self, ConnectInfo},
    routing::get,
};
use trilby_config::GoDuration;
use trilby_sentry_core::validator::jwks::Revocations;

use super::{
    Credential, Grant, Response, Servers, TokenRequest, subject,
    wire::{PATH, decode, encode, secret},
};
use crate::{
    command_lines::trust_anchors,
    exchange,
    tokens::{self, Tokens},
};

/// The data directory and the settings of this server.
#[derive(Clone)]
pub(crate) struct Issuer {
    pub(crate) data: PathBuf,
    pub(crate) servers: Servers,
}

// === impl Issuer ===

impl Issuer {
    /// Returns the credential of a joining host. It replaces all earlier ones with that host's name.
    pub(crate) fn admit(&self, invitation: Grant) -> Result<Credential> {
        let mut tokens = self.tokens(GoDuration::from_secs(0))?;
        invitation.check(&self.data)?;
        let permit = invitation.permit;
        let issued = tokens.revoke(&subject(&permit.host))?;
        let grant = encode(&Grant { permit, issued })?;
        Ok(Credential {
            secret: secret(&self.data, &grant)?.encode(),
            grant,
            servers: self.servers.clone(),
        })
    }

    /// Returns the endpoint for app hosts, which is served on the health port.
    pub(crate) fn routes(self) -> Router {
        let serve = async move |ConnectInfo::<SocketAddr>(caller),
                                extract::Path::<[String; 3]>(segments)| {
            let [grant, query, request] = segments;
            exchange::handle(caller, move || {
                // The derivation authenticates both segments.
                let secret = secret(&self.data, &grant)?.derive(&query);
                secret.serve(&request, || {
                    let response = self.respond(&decode(&grant)?, decode(&query)?);
                    Ok(response.map_err(|error| format!("{error:#}")))
                })
            })
            .await
        };
        let path = format!("{PATH}/{{grant}}/{{query}}/{{request}}");
        Router::new().route(&path, get(serve))
    }

    fn respond(&self, grant: &Grant, request: Option<TokenRequest>) -> Result<Response> {
        grant.check(&self.data)?;
        let token = request.map(|request| self.issue(grant, &request));
        Ok(Response {
            servers: self.servers.clone(),
            trust_anchors: trilby_files::read(trust_anchors(&self.data))?,
            token: token.transpose()?,
        })
    }

    fn issue(&self, grant: &Grant, request: &TokenRequest) -> Result<String> {
        let Grant { permit, issued } = grant;
        let app = &request.app;
        ensure!(
            permit.apps.contains(app),
            "{} has joined for {}, and not for {app}; join it again with all of its apps",
            permit.host,
            permit.app_list()
        );
        let bound = Revocations::bound_audience(&subject(&permit.host), *issued);
        let tokens = self.tokens(request.ttl.parse()?)?;
        tokens.issue_bound(&tokens::app(&app.namespace, &app.id)?, Some(&bound))
    }

    fn tokens(&self, ttl: GoDuration) -> Result<Tokens> {
        Tokens::open(&self.data, &self.servers.trust_domain, ttl)
    }
}
