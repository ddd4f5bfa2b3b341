//! How the store is, and its care.

use proto::etcd::{
    AlarmRequest, AlarmResponse, DefragmentRequest, DefragmentResponse, StatusRequest,
    StatusResponse, maintenance_server::Maintenance,
};
use tonic::{Request, Response, Status};

use super::{Answer, Api};
use crate::{header::MEMBER, shared::Shared};

#[tonic::async_trait]
impl Maintenance for Api {
    async fn status(&self, _: Request<StatusRequest>) -> Answer<StatusResponse> {
        let shared = &self.requests.shared;
        let in_use = self.requests.read(Shared::size).await?;
        let alarm = shared
            .space
            .is_full()
            .then(|| format!("memberID:{MEMBER} alarm:NOSPACE "));
        Ok(Response::new(StatusResponse {
            header: Some(shared.header()),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            db_size: shared.space.length().cast_signed(),
            leader: MEMBER,
            errors: alarm.into_iter().collect(),
            db_size_in_use: in_use.cast_signed(),
        }))
    }

    async fn defragment(&self, _: Request<DefragmentRequest>) -> Answer<DefragmentResponse> {
        self.requests.read(Shared::defragment).await?;
        let header = Some(self.requests.shared.header());
        Ok(Response::new(DefragmentResponse { header }))
    }

    async fn alarm(&self, _: Request<AlarmRequest>) -> Answer<AlarmResponse> {
        Err(Status::unimplemented(
            "alarms clear once space is free; see Status",
        ))
    }
}
