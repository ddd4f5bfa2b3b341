//! Every HTTP route and gRPC method of daprd 1.18, what an API key needs to use it, and which replica
//! of an instance must handle it.
//!
//! A key cannot use anything that is missing here. The test `api_table` compares this table with
//! Dapr's source, and generates `docs/reference/api-key-permissions.md` from it.

use trilby_crds::api_key::BuildingBlock::{
    self, Actors, Bindings, Configuration, Conversation, Crypto, Invoke, Jobs, Lock, PubSub,
    Secrets, State, Workflows,
};
use trilby_crds::api_key::Permission;
use trilby_model::shared::Problem;

use Affinity::{ActiveActor, ActorHost, AllReplicas, Connection, Subscriber};

/// Prefix of the methods of daprd's API.
pub const DAPR: &str = "/dapr.proto.runtime.v1.Dapr/";
/// Prefix of the methods of daprd's workflow service.
pub const TASK_HUB: &str = "/TaskHubSidecarService/";
const INTERNAL: &str = "/dapr.proto.internals.v1.ServiceInvocation/";

/// Routes and methods that belong to the same building block and have the same rule.
#[derive(Debug)]
pub struct Entry {
    /// `None` if a key's `spec.buildingBlocks` does not affect the entry.
    pub block: Option<BuildingBlock>,
    /// What else a key needs.
    pub rule: Rule,
    /// The replica that must handle the call.
    pub affinity: Affinity,
    /// How the call differs from the same call to a sidecar.
    pub problem: Option<Problem>,
    /// HTTP routes as `METHODS PATH`. `|` separates alternatives, `{name}` matches one segment, and
    /// `*` matches any method, or the rest of a path.
    pub routes: &'static [&'static str],
    /// The part of a gRPC path before the name of the method.
    pub service: &'static str,
    /// Names of gRPC methods.
    pub methods: &'static [&'static str],
}

/// The replica that must handle a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Affinity {
    /// The replica that receives the call.
    Any,
    /// The replica that receives the call. The call opens a stream on which later calls depend, so
    /// the client's connection must stay with that replica.
    Connection,
    /// The replica in which the actor is active. Every other daprd rejects the call (Dapr:
    /// `pkg/actors/state/state.go`).
    ActiveActor,
    /// The replica in which the actor is active, or would be activated. A timer that fires in another
    /// daprd loses its callback (Dapr: `pkg/actors/router/router.go`).
    ActorHost,
    /// The replica that receives the call. It sends the updates to the calling pod, and passes the
    /// subscription to another replica before it terminates.
    Subscriber,
    /// Every replica. The call succeeds if it succeeds on one of them.
    AllReplicas,
}

/// What a key needs in addition to the building block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Nothing.
    Allowed,
    /// This permission.
    Needs(Permission),
    /// No key may make the call. The value completes the sentence "This call ...".
    Refused(&'static str),
    /// The app and the path in `spec.targets`, and a permission that depends on the target.
    Invocation,
    /// Nothing, but the event must not be one that makes daprd panic.
    Publish,
    /// As [`Self::Publish`], for each event.
    BulkPublish,
    /// A permission if the store is daprd's built-in one.
    SecretStore,
    /// The actor type in `spec.targets` or `spec.actorTypes`. The call must be for a method.
    ActorCall,
    /// The actor type in `spec.actorTypes`.
    HostedActor,
    /// `spec.receive`, and all actor types in `spec.actorTypes`.
    ActorHost,
    /// `spec.receive`, because daprd responds with calls to the app.
    Delivery,
    /// Nothing, but the request must have only known fields and parameters. Since Dapr 1.19, a new
    /// one can name another app.
    Workflow {
        /// Highest field number of the gRPC request.
        last_field: u32,
    },
    /// As [`Self::Workflow`], and the trace context must not be one that makes daprd panic.
    WorkflowStart {
        /// Highest field number of the gRPC request.
        last_field: u32,
    },
    /// The permission `CrossAppWorkflows`. daprd repeats a step in the app that ran it before, with
    /// the request's input, and the request does not name that app (Dapr:
    /// `pkg/actors/targets/workflow/orchestrator/fork/fork.go`).
    Rerun {
        /// Highest field number of the gRPC request.
        last_field: u32,
    },
    /// A permission and the app in `spec.targets`, if a step's result has work for another app.
    WorkflowResult,
}

/// The classification of daprd's API. gRPC calls that daprd proxies to an app, and HTTP requests
/// that name their target in a header, are [invocations](INVOCATION) too.
pub const TABLE: &[Entry] = &[
    // SDKs use these calls to wait for daprd.
    Entry::new(None, Rule::Allowed).http(&["GET /v1.0/healthz|metadata", "GET /v1.0/healthz/outbound"]).grpc(DAPR, &["GetMetadata"]),
    Entry::of(Actors, Rule::ActorCall)
        .http(&["GET|POST|PUT|DELETE /v1.0/actors/{type}/{id}/method/{method}"])
        .grpc(DAPR, &["InvokeActor"]),
    Entry::of(Actors, Rule::HostedActor).on(ActiveActor)
        .http(&["POST|PUT /v1.0/actors/{type}/{id}/state"])
        .grpc(DAPR, &["ExecuteActorStateTransaction"]),
    Entry::of(Actors, Rule::HostedActor).on(ActorHost)
        .http(&["POST|PUT|DELETE /v1.0/actors/{type}/{id}/timers/{name}"])
        .grpc(DAPR, &["RegisterActorTimer", "UnregisterActorTimer"]),
    Entry::of(Actors, Rule::HostedActor)
        .http(&[
            "GET /v1.0/actors/{type}/{id}/state/{key}",
            "GET|POST|PUT|DELETE /v1.0/actors/{type}/{id}/reminders/{name}",
        ])
        .grpc(DAPR, &["GetActorState", "RegisterActorReminder", "UnregisterActorReminder", "UnregisterActorRemindersByType", "GetActorReminder", "ListActorReminders"]),
    Entry::of(Actors, Rule::ActorHost).on(Connection).reports(Problem::ActorStream).grpc(DAPR, &["SubscribeActorEventsAlpha1"]),
    Entry::of(Bindings, Rule::Allowed).http(&["POST|PUT /v1.0/bindings/{name}"]).grpc(DAPR, &["InvokeBinding"]),
    Entry::of(Configuration, Rule::Allowed)
        .http(&["GET /v1.0|v1.0-alpha1/configuration/{store}"])
        .grpc(DAPR, &["GetConfiguration", "GetConfigurationAlpha1"]),
    Entry::of(Configuration, Rule::Allowed).reports(Problem::ConfigurationStream).grpc(DAPR, &["SubscribeConfiguration", "SubscribeConfigurationAlpha1"]),
    Entry::of(Configuration, Rule::Allowed).on(AllReplicas).grpc(DAPR, &["UnsubscribeConfiguration", "UnsubscribeConfigurationAlpha1"]),
    Entry::of(Configuration, Rule::Delivery).on(Subscriber).http(&["GET /v1.0|v1.0-alpha1/configuration/{store}/subscribe"]),
    Entry::of(Configuration, Rule::Delivery).on(AllReplicas).http(&["GET /v1.0|v1.0-alpha1/configuration/{store}/{id}/unsubscribe"]),
    Entry::of(Conversation, Rule::Allowed)
        .http(&["POST /v1.0-alpha1|v1.0-alpha2/conversation/{name}/converse"])
        .grpc(DAPR, &["ConverseAlpha1", "ConverseAlpha2"]),
    Entry::of(Crypto, Rule::Allowed)
        .http(&[
            "PUT /v1.0-alpha1/crypto/{name}/encrypt|decrypt",
            "POST /v1.0-alpha1/subtlecrypto/{name}/getkey|encrypt|decrypt|sign|verify",
            "POST /v1.0-alpha1/subtlecrypto/{name}/wrapkey|unwrapkey",
        ])
        .grpc(DAPR, &["EncryptAlpha1", "DecryptAlpha1", "SubtleGetKeyAlpha1", "SubtleEncryptAlpha1", "SubtleDecryptAlpha1", "SubtleWrapKeyAlpha1", "SubtleUnwrapKeyAlpha1", "SubtleSignAlpha1", "SubtleVerifyAlpha1"]),
    INVOCATION,
    Entry::of(Jobs, Rule::Allowed)
        .http(&["GET|POST|DELETE /v1.0|v1.0-alpha1/jobs/{name}"])
        .grpc(DAPR, &["ScheduleJob", "ScheduleJobAlpha1", "GetJob", "GetJobAlpha1", "ListJobs", "ListJobsAlpha1", "DeleteJob", "DeleteJobAlpha1", "DeleteJobsByPrefix", "DeleteJobsByPrefixAlpha1"]),
    Entry::of(Lock, Rule::Allowed)
        .http(&["POST /v1.0-alpha1/lock|unlock/{store}"])
        .grpc(DAPR, &["TryLockAlpha1", "UnlockAlpha1"]),
    Entry::of(PubSub, Rule::Allowed)
        .http(&["POST|PUT /v1.0/publish/{pubsub}/*", "POST|PUT /v1.0|v1.0-alpha1/publish/bulk/{pubsub}/*"]),
    Entry::of(PubSub, Rule::Allowed).reports(Problem::MessageStream).grpc(DAPR, &["SubscribeTopicEventsAlpha1"]),
    Entry::of(PubSub, Rule::Publish).grpc(DAPR, &["PublishEvent"]),
    Entry::of(PubSub, Rule::BulkPublish).grpc(DAPR, &["BulkPublishEvent", "BulkPublishEventAlpha1"]),
    Entry::of(Secrets, Rule::SecretStore)
        .http(&["GET /v1.0/secrets/{store}/{key}", "GET /v1.0/secrets/{store}/bulk"])
        .grpc(DAPR, &["GetSecret", "GetBulkSecret"]),
    Entry::of(State, Rule::Allowed)
        .http(&[
            "GET|DELETE /v1.0/state/{store}/{key}",
            "POST|PUT /v1.0/state/{store}",
            "POST|PUT /v1.0/state/{store}/bulk|transaction",
        ])
        .grpc(DAPR, &["GetState", "GetBulkState", "SaveState", "DeleteState", "DeleteBulkState", "ExecuteStateTransaction",]),
    // daprd does not limit a query to the app's keys (Dapr: `pkg/api/universal/state_query.go`).
    Entry::of(State, Rule::Needs(Permission::StateQueries)).http(&["POST|PUT /v1.0-alpha1/state/{store}/query"]).grpc(DAPR, &["QueryStateAlpha1"]),
    Entry::workflow(2)
        .http(&[
            "GET /v1.0|v1.0-beta1|v1.0-alpha1/workflows/{engine}/{id}",
            "POST /v1.0|v1.0-beta1|v1.0-alpha1/workflows/{engine}/{id}/pause|resume|terminate|purge",
        ])
        .grpc(DAPR, &["GetWorkflowAlpha1", "GetWorkflowBeta1", "PauseWorkflowAlpha1", "PauseWorkflowBeta1", "ResumeWorkflowAlpha1", "ResumeWorkflowBeta1", "TerminateWorkflowAlpha1", "TerminateWorkflowBeta1", "PurgeWorkflowAlpha1", "PurgeWorkflowBeta1"]),
    Entry::workflow(4)
        .http(&["POST /v1.0|v1.0-beta1|v1.0-alpha1/workflows/{engine}/{id}/raiseEvent/{event}"])
        .grpc(DAPR, &["RaiseEventWorkflowAlpha1", "RaiseEventWorkflowBeta1"]),
    Entry::workflow(5)
        .http(&["POST /v1.0|v1.0-beta1|v1.0-alpha1/workflows/{engine}/{name}/start"])
        .grpc(DAPR, &["StartWorkflowAlpha1", "StartWorkflowBeta1"]),
    Entry::workflow(1).grpc(TASK_HUB, &["GetInstanceHistory"]),
    Entry::workflow(2).grpc(TASK_HUB, &["GetInstance", "ListInstanceIDs", "WaitForInstanceStart", "WaitForInstanceCompletion", "SuspendInstance", "ResumeInstance"]),
    Entry::workflow(3).grpc(TASK_HUB, &["RaiseEvent", "TerminateInstance"]),
    Entry::workflow(4).grpc(TASK_HUB, &["PurgeInstances"]),
    Entry::of(Workflows, Rule::Rerun { last_field: 6 }).grpc(TASK_HUB, &["RerunWorkflowFromEvent"]),
    // Field 10, `enforceUniqueInstanceId`, is new in Dapr 1.19 and names no other app.
    Entry::of(Workflows, Rule::WorkflowStart { last_field: 10 }).grpc(TASK_HUB, &["StartInstance"]),
    Entry::of(Workflows, Rule::Allowed).on(Connection).grpc(TASK_HUB, &["GetWorkItems"]),
    Entry::of(Workflows, Rule::Allowed).grpc(TASK_HUB, &["Hello", "CompleteActivityTask"]),
    Entry::of(Workflows, Rule::WorkflowResult).grpc(TASK_HUB, &["CompleteWorkflowTask", "CompleteOrchestratorTask"]),
    Entry::refused("stores data in daprd's memory without a limit").on(AllReplicas).reports(Problem::CustomMetadata)
        .http(&["PUT /v1.0/metadata/{key}"])
        .grpc(DAPR, &["SetMetadata"]),
    Entry::refused("stops the daprd that all clients of the app share")
        .http(&["POST /v1.0/shutdown"])
        .grpc(DAPR, &["Shutdown"]),
    Entry::refused("belongs to the internal API of sidecars")
        .grpc(INTERNAL, &["CallLocal", "CallLocalStream", "CallActor", "CallActorStream", "CallActorReminder"]),
];

pub(super) const INVOCATION: Entry = Entry::of(Invoke, Rule::Invocation)
    .http(&["* /v1.0/invoke/*"])
    .grpc(DAPR, &["InvokeService"]);

// === impl Entry ===

impl Entry {
    /// Returns the entry of a gRPC path.
    pub fn of_method(path: &str) -> Option<&'static Self> {
        TABLE.iter().find(|entry| entry.has_method(path))
    }

    /// Returns the entry of an HTTP request, given the decoded segments of its path.
    pub fn of_route(method: &str, segments: &[&str]) -> Option<&'static Self> {
        TABLE.iter().find(|entry| entry.has_route(method, segments))
    }

    pub(crate) fn has_method(&self, path: &str) -> bool {
        let method = path.strip_prefix(self.service);
        method.is_some_and(|method| self.methods.contains(&method))
    }

    pub(crate) fn has_route(&self, method: &str, segments: &[&str]) -> bool {
        let mut routes = self.routes.iter();
        routes.any(|route| matches(route, method, segments))
    }

    const fn new(block: Option<BuildingBlock>, rule: Rule) -> Self {
        Self {
            block,
            rule,
            affinity: Affinity::Any,
            problem: None,
            routes: &[],
            service: "",
            methods: &[],
        }
    }

    const fn of(block: BuildingBlock, rule: Rule) -> Self {
        Self::new(Some(block), rule)
    }

    const fn workflow(last_field: u32) -> Self {
        Self::of(Workflows, Rule::Workflow { last_field })
    }

    const fn refused(reason: &'static str) -> Self {
        Self::new(None, Rule::Refused(reason))
    }

    const fn on(self, affinity: Affinity) -> Self {
        Self { affinity, ..self }
    }

    const fn reports(self, problem: Problem) -> Self {
        Self {
            problem: Some(problem),
            ..self
        }
    }

    const fn http(self, routes: &'static [&'static str]) -> Self {
        Self { routes, ..self }
    }

    const fn grpc(self, service: &'static str, methods: &'static [&'static str]) -> Self {
        Self {
            service,
            methods,
            ..self
        }
    }
}

fn matches(route: &str, method: &str, segments: &[&str]) -> bool {
    let Some((methods, path)) = route.split_once(' ') else {
        return false;
    };
    let mut segments = segments.iter();
    let has_path = path.trim_start_matches('/').split('/').all(|pattern| {
        let segment = segments.next();
        segment.is_some_and(|segment| accepts(pattern, segment))
    });
    has_path && (path.ends_with('*') || segments.next().is_none()) && accepts(methods, method)
}

fn accepts(pattern: &str, text: &str) -> bool {
    pattern.starts_with(['{', '*']) || pattern.split('|').any(|name| name == text)
}
