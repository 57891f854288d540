//! The `Audit` service.

use std::sync::Arc;

use stint_proto::v0;
use stint_proto::v0::audit_server::Audit;
use tonic::{Request, Response, Status};

use super::{caller, form, service};
use crate::api::{Api, AuditQuery};
use crate::shape;

#[derive(Clone)]
pub(super) struct Service(pub(super) Arc<Api>);

service!(Audit for Service {
    list_audit(v0::ListAuditRequest) -> v0::ListAuditResponse;
});

impl Service {
    async fn list_audit(
        &self,
        request: Request<v0::ListAuditRequest>,
    ) -> Result<Response<v0::ListAuditResponse>, Status> {
        let caller = caller(&request)?;
        let v0::ListAuditRequest { start, limit, user, since, after } = request.into_inner();
        let query = AuditQuery {
            user: Some(user).filter(|user| !user.is_empty()),
            since: form::instant("since", since)?,
            after,
            start: u64::from(start),
            limit: limit.map(u64::from),
        };
        let page = self.0.list_audit(&caller, query).await?;
        Ok(Response::new(shape::audit_page(page)))
    }
}
