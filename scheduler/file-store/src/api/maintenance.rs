//! The etcd `Maintenance` service: status, defragmentation and alarms.

use tonic::{Request, Response};
use trilby_proto::etcd::{
    AlarmMember, AlarmRequest, AlarmResponse, AlarmType, DefragmentRequest, DefragmentResponse,
    MoveLeaderRequest, MoveLeaderResponse, StatusRequest, StatusResponse,
    alarm_request::AlarmAction, maintenance_server::Maintenance,
};

use super::{Api, RpcResult};
use crate::{error::Error, header::MEMBER_ID, shared::Shared};

#[tonic::async_trait]
impl Maintenance for Api {
    async fn status(&self, _: Request<StatusRequest>) -> RpcResult<StatusResponse> {
        let shared = &self.requests.shared;
        let alarm = shared
            .space
            .is_full()
            .then(|| format!("memberID:{MEMBER_ID} alarm:NOSPACE "));
        Ok(Response::new(StatusResponse {
            is_learner: false,
            header: Some(shared.header()),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            db_size: shared.space.size().cast_signed(),
            leader: MEMBER_ID,
            errors: alarm.into_iter().collect(),
            db_size_in_use: shared.space.in_use(),
        }))
    }

    async fn defragment(&self, _: Request<DefragmentRequest>) -> RpcResult<DefragmentResponse> {
        self.requests.read(Shared::defragment).await?;
        let header = Some(self.requests.shared.header());
        Ok(Response::new(DefragmentResponse { header }))
    }

    async fn move_leader(&self, _: Request<MoveLeaderRequest>) -> RpcResult<MoveLeaderResponse> {
        Err(Error::Unsupported("moving the leader").into())
    }

    /// Lists the active alarms. The `NOSPACE` alarm clears by itself when there is enough free
    /// space. A request to deactivate the alarm has no effect.
    async fn alarm(&self, request: Request<AlarmRequest>) -> RpcResult<AlarmResponse> {
        let shared = &self.requests.shared;
        let is_listed = match request.get_ref().action() {
            AlarmAction::Get => shared.space.is_full(),
            AlarmAction::Deactivate => false,
            AlarmAction::Activate => return Err(Error::Unsupported("activating alarms").into()),
        };
        let alarm = is_listed.then_some(AlarmMember {
            member_id: MEMBER_ID,
            alarm: AlarmType::Nospace.into(),
        });
        Ok(Response::new(AlarmResponse {
            header: Some(shared.header()),
            alarms: alarm.into_iter().collect(),
        }))
    }
}
