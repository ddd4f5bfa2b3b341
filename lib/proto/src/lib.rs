//! The gRPC APIs of the Dapr control plane, and the Rust code generated from them.
//!
//! The `.proto` files are in `proto/`. The generated code in `src/gen/` is committed, so that a
//! build does not need `protoc`. `tests/generated.rs` checks that it is up to date.

#![allow(missing_docs, clippy::pedantic, reason = "generated code")]

/// The API through which sentry issues certificates to sidecars and control plane services.
pub mod sentry {
    pub mod v1 {
        include!("gen/dapr.proto.sentry.v1.rs");
    }
}

/// The API through which the operator serves Dapr resources to sidecars.
pub mod operator {
    pub mod v1 {
        include!("gen/dapr.proto.operator.v1.rs");
    }
}

/// The API through which placement sends actor placement tables to sidecars.
pub mod placement {
    pub mod v1 {
        include!("gen/dapr.proto.placement.v1.rs");
    }
}

/// The API through which sidecars schedule and receive jobs.
pub mod scheduler {
    pub mod v1 {
        include!("gen/dapr.proto.scheduler.v1.rs");
    }
}

/// The API between scheduler replicas.
pub mod replicas {
    pub mod v1 {
        include!("gen/trilby.scheduler.v1.rs");
    }
}

/// The APIs for backups and disaster recovery of the scheduler.
pub mod backup {
    pub mod v1 {
        include!("gen/trilby.backup.v1.rs");
    }
}

/// The subset of etcd's v3 API that the scheduler uses.
pub mod etcd {
    include!("gen/etcdserverpb.rs");
}

/// The callback API through which a sidecar calls its gRPC app.
pub mod runtime {
    pub mod v1 {
        include!("gen/dapr.proto.runtime.v1.rs");
    }
}

/// Messages that are shared by several APIs.
pub mod common {
    pub mod v1 {
        include!("gen/dapr.proto.common.v1.rs");
    }
}
