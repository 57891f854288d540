//! The `Queues` service.

use std::sync::Arc;

use stint_proto::v0;
use stint_proto::v0::queues_server::Queues;
use tonic::{Request, Response, Status};

use super::{caller, page, service};
use crate::api::Api;
use crate::shape;

#[derive(Clone)]
pub(super) struct Service(pub(super) Arc<Api>);

service!(Queues for Service {
    list_queues(v0::ListQueuesRequest) -> v0::ListQueuesResponse;
    pause_queue(v0::PauseQueueRequest) -> v0::Queue;
    resume_queue(v0::ResumeQueueRequest) -> v0::Queue;
});

impl Service {
    async fn list_queues(
        &self,
        request: Request<v0::ListQueuesRequest>,
    ) -> Result<Response<v0::ListQueuesResponse>, Status> {
        let queues = self.0.list_queues(&caller(&request)?, &request.get_ref().after).await?;
        let (queues, next) =
            page::take_page(queues.iter().map(shape::queue), |queue| &queue.action);
        Ok(Response::new(v0::ListQueuesResponse { queues, next }))
    }

    async fn pause_queue(
        &self,
        request: Request<v0::PauseQueueRequest>,
    ) -> Result<Response<v0::Queue>, Status> {
        let caller = caller(&request)?;
        let v0::PauseQueueRequest { action, reason } = request.into_inner();
        let queue = self.0.pause_queue(&caller, &action, reason).await?;
        Ok(Response::new(shape::queue(&queue)))
    }

    async fn resume_queue(
        &self,
        request: Request<v0::ResumeQueueRequest>,
    ) -> Result<Response<v0::Queue>, Status> {
        let queue = self.0.resume_queue(&caller(&request)?, &request.get_ref().action).await?;
        Ok(Response::new(shape::queue(&queue)))
    }
}
