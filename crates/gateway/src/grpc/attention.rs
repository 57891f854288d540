//! The `Attention`, `Checks` and `Notifiers` services.

use std::sync::Arc;

use stint_proto::v0;
use stint_proto::v0::attention_server::Attention;
use stint_proto::v0::checks_server::Checks;
use stint_proto::v0::notifiers_server::Notifiers;
use tonic::{Request, Response, Status};

use super::{caller, page, service};
use crate::api::{Api, ReportForm};
use crate::shape;

#[derive(Clone)]
pub(super) struct Service(pub(super) Arc<Api>);

service!(Attention for Service {
    get_attention(v0::GetAttentionRequest) -> v0::GetAttentionResponse;
});

service!(Checks for Service {
    list_checks(v0::ListChecksRequest) -> v0::ListChecksResponse;
    report_check(v0::ReportCheckRequest) -> v0::Check;
    create_check_url(v0::CreateCheckUrlRequest) -> v0::CreateCheckUrlResponse;
});

service!(Notifiers for Service {
    list_notifiers(v0::ListNotifiersRequest) -> v0::ListNotifiersResponse;
    test_notifier(v0::TestNotifierRequest) -> v0::Job;
});

impl Service {
    async fn get_attention(
        &self,
        request: Request<v0::GetAttentionRequest>,
    ) -> Result<Response<v0::GetAttentionResponse>, Status> {
        Ok(Response::new(shape::attention(self.0.attention(&caller(&request)?).await?)))
    }

    async fn list_checks(
        &self,
        request: Request<v0::ListChecksRequest>,
    ) -> Result<Response<v0::ListChecksResponse>, Status> {
        let v0::ListChecksRequest { after, limit } = request.get_ref();
        let checks = self.0.list_checks(&caller(&request)?, after, *limit).await?;
        let (checks, next) = page::take_page(checks.iter().map(shape::check), |check| &check.name);
        Ok(Response::new(v0::ListChecksResponse { checks, next }))
    }

    async fn report_check(
        &self,
        request: Request<v0::ReportCheckRequest>,
    ) -> Result<Response<v0::Check>, Status> {
        let caller = caller(&request)?;
        let run = request.metadata().get("stint-run-id").map(|id| id.as_encoded_bytes().to_vec());
        let run = run.unwrap_or_default();
        let v0::ReportCheckRequest { name, event, exit_code, output } = request.into_inner();
        let form = ReportForm { event, exit_code, output };
        Ok(Response::new(shape::check(&self.0.report_check(&caller, &name, form, &run).await?)))
    }

    async fn create_check_url(
        &self,
        request: Request<v0::CreateCheckUrlRequest>,
    ) -> Result<Response<v0::CreateCheckUrlResponse>, Status> {
        let path = self.0.create_check_url(&caller(&request)?, &request.get_ref().name).await?;
        Ok(Response::new(shape::check_url(path)))
    }

    async fn list_notifiers(
        &self,
        request: Request<v0::ListNotifiersRequest>,
    ) -> Result<Response<v0::ListNotifiersResponse>, Status> {
        Ok(Response::new(shape::notifiers(self.0.list_notifiers(&caller(&request)?).await?)))
    }

    async fn test_notifier(
        &self,
        request: Request<v0::TestNotifierRequest>,
    ) -> Result<Response<v0::Job>, Status> {
        let job = self.0.test_notifier(&caller(&request)?, &request.get_ref().name).await?;
        Ok(Response::new(shape::job(&job)))
    }
}
