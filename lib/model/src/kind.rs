//! The kinds of Dapr resources that sidecars read.

use std::fmt;

use trilby_crds::{GROUP, ResourceType};

/// A kind of Dapr resource that sidecars read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Kind {
    /// Configures an implementation of a building block, such as a state store.
    Component,
    /// Holds daprd settings.
    Configuration,
    /// Describes an HTTP service that does not use Dapr.
    HttpEndpoint,
    /// Describes a Model Context Protocol server.
    McpServer,
    /// Defines timeouts, retries and circuit breakers.
    Resiliency,
    /// Routes the messages of a pub/sub topic to an app.
    Subscription,
    /// Controls which callers may operate on workflows.
    WorkflowAccessPolicy,
}

// === impl Kind ===

impl Kind {
    /// All resource kinds.
    pub const ALL: [Self; 7] = [
        Self::Component,
        Self::Configuration,
        Self::HttpEndpoint,
        Self::McpServer,
        Self::Resiliency,
        Self::Subscription,
        Self::WorkflowAccessPolicy,
    ];

    /// Returns the group, version, kind and plural name of the resource. The version is the API
    /// version that sidecars understand.
    pub const fn resource_type(self) -> ResourceType {
        let (version, kind, plural) = match self {
            Self::Component => ("v1alpha1", "Component", "components"),
            Self::Configuration => ("v1alpha1", "Configuration", "configurations"),
            Self::HttpEndpoint => ("v1alpha1", "HTTPEndpoint", "httpendpoints"),
            Self::McpServer => ("v1alpha1", "MCPServer", "mcpservers"),
            Self::Resiliency => ("v1alpha1", "Resiliency", "resiliencies"),
            Self::Subscription => ("v2alpha1", "Subscription", "subscriptions"),
            Self::WorkflowAccessPolicy => {
                ("v1alpha1", "WorkflowAccessPolicy", "workflowaccesspolicies")
            }
        };
        ResourceType::new(GROUP, version, kind, plural)
    }

    /// Returns the value of the `kind` field in objects of this kind.
    pub const fn name(self) -> &'static str {
        self.resource_type().kind
    }

    /// Returns true if sidecars restart their runtime when a resource of this kind changes.
    /// Sidecars reload the other kinds without a restart (Dapr: `pkg/runtime/hotreload`).
    pub const fn restarts_sidecars(self) -> bool {
        matches!(
            self,
            Self::Configuration | Self::HttpEndpoint | Self::Resiliency
        )
    }

    /// Returns true if the CRD of this kind may be missing. For example, a cluster may have been
    /// set up before the kind existed. If the CRD is missing, sidecars receive an empty list
    /// instead of an error (Dapr: `pkg/operator/api`).
    pub const fn is_optional(self) -> bool {
        matches!(self, Self::McpServer | Self::WorkflowAccessPolicy)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
