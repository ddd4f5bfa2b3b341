//! Kinds of resources that sidecars read.

use trilby_crds::{GROUP, ResourceType};

/// A kind of resource that sidecars read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Kind {
    /// Building blocks.
    Component,
    /// Settings.
    Configuration,
    /// Services outside of Dapr.
    HttpEndpoint,
    /// Servers of the Model Context Protocol.
    McpServer,
    /// Timeouts, retries and circuit breakers.
    Resiliency,
    /// Deliveries of topics.
    Subscription,
    /// Who may act on workflows.
    WorkflowAccessPolicy,
}

// === impl Kind ===

impl Kind {
    /// All kinds.
    pub const ALL: [Self; 7] = [
        Self::Component,
        Self::Configuration,
        Self::HttpEndpoint,
        Self::McpServer,
        Self::Resiliency,
        Self::Subscription,
        Self::WorkflowAccessPolicy,
    ];

    /// What the API server calls it, in the version that sidecars understand.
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

    /// Name of the kind in objects.
    pub const fn name(self) -> &'static str {
        self.resource_type().kind
    }

    /// Whether sidecars start their runtime anew when a resource of the kind changes, instead of
    /// replacing what it stands for (Dapr: `pkg/runtime/hotreload`).
    pub const fn restarts_sidecars(self) -> bool {
        matches!(
            self,
            Self::Configuration | Self::HttpEndpoint | Self::Resiliency
        )
    }

    /// Clusters that were installed before the kind existed do without it: its absence is not an
    /// error for sidecars, but an empty list (Dapr: `pkg/operator/api`).
    pub const fn is_optional(self) -> bool {
        matches!(self, Self::McpServer | Self::WorkflowAccessPolicy)
    }
}
