//! The requests of a sidecar that starts.

use std::time::Duration;

use anyhow::{Context, Result};
use rcgen::CertificateParams;
use serde_json::Value;
use tokio::time::timeout;
use trilby_proto::{
    operator::v1::{
        GetConfigurationRequest, ListComponentsRequest, ListHttpEndpointsRequest,
        ListMcpServersRequest, ListResiliencyRequest, ListSubscriptionsRequest,
        ListWorkflowAccessPolicyRequest,
    },
    sentry::v1::{
        SignCertificateRequest, ca_client::CaClient, sign_certificate_request::TokenValidator,
    },
};

use super::{Operator, Sidecar, complete, spec};
use crate::large_cluster::{
    issuer::{generate_key, svid},
    journal::Kind,
    retry::Retries,
};

/// daprd's timeout for connecting to the operator.
const DIAL_TIMEOUT: Duration = Duration::from_secs(30);

/// The result of a successful start.
pub(in crate::large_cluster) struct Started {
    pub(super) operator: Operator,
    /// The `spec` of the app's Configuration, or `null` if the app has none.
    pub(super) configuration: Value,
    /// The JSON of the app's Components.
    pub(in crate::large_cluster) components: Vec<String>,
}

/// Calls one of the operator's list methods with daprd's retries.
macro_rules! list {
    ($sidecar:ident, $operator:ident.$method:ident($request:ident)) => {
        Retries::OPERATOR.call(async || {
            let namespace = $sidecar.namespace();
            $operator.$method($request { namespace }).await
        })
    };
}

impl Sidecar {
    /// Requests a new certificate from sentry with the pod's `token`. After a failure, the sidecar
    /// keeps its previous certificate.
    pub(in crate::large_cluster) async fn request_certificate(&self, token: &str) {
        Box::pin(
            self.fleet
                .journal
                .record(Kind::Certificate, self.sign(token)),
        )
        .await;
    }

    /// Opens a new connection to the operator and loads all resources.
    pub(in crate::large_cluster) async fn load(&self) -> Option<Started> {
        Box::pin(self.fleet.journal.record(Kind::Start, self.try_load())).await
    }

    async fn sign(&self, token: &str) -> Result<()> {
        let key = generate_key()?;
        let csr = CertificateParams::default().serialize_request(&key)?;
        let request = SignCertificateRequest {
            id: self.app.name.clone(),
            namespace: self.namespace(),
            token: token.to_owned(),
            token_validator: TokenValidator::Kubernetes.into(),
            certificate_signing_request: csr.pem()?.into_bytes(),
            ..SignCertificateRequest::default()
        };
        let channel = timeout(DIAL_TIMEOUT, self.sentry.channel("http://sentry")).await;
        let mut sentry = CaClient::new(channel.context("failed to connect to sentry")??);
        let sign = async || sentry.sign_certificate(request.clone()).await;
        let chain = Retries::SENTRY.call(sign).await?.workload_certificate;
        self.identity.set(svid(&chain, &key)?);
        Ok(())
    }

    async fn try_load(&self) -> Result<Started> {
        let connect = async {
            self.fleet.await_operator().await;
            self.operator.channel("http://operator").await
        };
        let channel = timeout(DIAL_TIMEOUT, connect).await;
        let mut operator = Operator::new(channel.context("failed to connect to the operator")??);
        let configuration = self.configuration(&mut operator).await?;
        list!(self, operator.list_resiliency(ListResiliencyRequest)).await?;
        let components = list!(self, operator.list_components(ListComponentsRequest)).await?;
        list!(self, operator.list_http_endpoints(ListHttpEndpointsRequest)).await?;
        list!(
            self,
            operator.list_subscriptions_v2(ListSubscriptionsRequest)
        )
        .await?;
        list!(
            self,
            operator.list_workflow_access_policy(ListWorkflowAccessPolicyRequest)
        )
        .await?;
        list!(self, operator.list_mcp_servers(ListMcpServersRequest)).await?;
        Ok(Started {
            operator,
            configuration,
            components: complete(components)?,
        })
    }

    async fn configuration(&self, operator: &mut Operator) -> Result<Value> {
        let Some(name) = self.app.configuration() else {
            return Ok(Value::Null);
        };
        let request = GetConfigurationRequest {
            name: name.to_owned(),
            namespace: self.namespace(),
        };
        let get = async || operator.get_configuration(request.clone()).await;
        Ok(spec(&Retries::OPERATOR.call(get).await?.configuration))
    }
}
