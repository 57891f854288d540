//! The `Crons` service.

use std::sync::Arc;

use stint_proto::v0;
use stint_proto::v0::crons_server::Crons;
use tonic::{Request, Response, Status};

use super::{caller, form, page, service};
use crate::api::{Api, CronsQuery, PreviewQuery};
use crate::parse::cron_key;
use crate::shape;

#[derive(Clone)]
pub(super) struct Service(pub(super) Arc<Api>);

service!(Crons for Service {
    list_crons(v0::ListCronsRequest) -> v0::ListCronsResponse;
    put_cron(v0::PutCronRequest) -> v0::Cron;
    get_cron(v0::GetCronRequest) -> v0::Cron;
    delete_cron(v0::DeleteCronRequest) -> v0::DeleteCronResponse;
    pause_cron(v0::PauseCronRequest) -> v0::Cron;
    resume_cron(v0::ResumeCronRequest) -> v0::Cron;
    run_cron(v0::RunCronRequest) -> v0::Job;
    get_cron_history(v0::GetCronHistoryRequest) -> v0::GetCronHistoryResponse;
    preview_schedule(v0::PreviewScheduleRequest) -> v0::PreviewScheduleResponse;
});

impl Service {
    async fn list_crons(
        &self,
        request: Request<v0::ListCronsRequest>,
    ) -> Result<Response<v0::ListCronsResponse>, Status> {
        let caller = caller(&request)?;
        let v0::ListCronsRequest { after, all: is_all, after_name, action, text, limit } =
            request.into_inner();
        let after = cron_key(&after, &after_name)?;
        let query = CronsQuery { is_all, action, text, after, limit };
        let crons = self.0.list_crons(&caller, query).await?;
        let crons = crons.iter().map(|cron| shape::cron(cron.into()));
        let (crons, next) = page::take_page(crons, |cron| &cron.action);
        let last = crons.last().filter(|_| !next.is_empty());
        let next_name = last.map(|cron| cron.name.clone()).unwrap_or_default();
        Ok(Response::new(v0::ListCronsResponse { crons, next, next_name }))
    }

    async fn put_cron(
        &self,
        request: Request<v0::PutCronRequest>,
    ) -> Result<Response<v0::Cron>, Status> {
        let caller = caller(&request)?;
        let cron = self.0.put_cron(&caller, form::cron_form(request.into_inner())?).await?;
        Ok(Response::new(shape::cron(cron.view())))
    }

    async fn get_cron(
        &self,
        request: Request<v0::GetCronRequest>,
    ) -> Result<Response<v0::Cron>, Status> {
        let v0::GetCronRequest { action, name } = request.get_ref();
        let key = cron_key(action, name)?;
        let cron = self.0.get_cron(&caller(&request)?, &key).await?;
        Ok(Response::new(shape::cron((&cron).into())))
    }

    async fn delete_cron(
        &self,
        request: Request<v0::DeleteCronRequest>,
    ) -> Result<Response<v0::DeleteCronResponse>, Status> {
        let caller = caller(&request)?;
        let v0::DeleteCronRequest { action, name } = request.into_inner();
        self.0.delete_cron(&caller, cron_key(&action, &name)?).await?;
        Ok(Response::new(v0::DeleteCronResponse {}))
    }

    async fn pause_cron(
        &self,
        request: Request<v0::PauseCronRequest>,
    ) -> Result<Response<v0::Cron>, Status> {
        let caller = caller(&request)?;
        let v0::PauseCronRequest { action, name } = request.into_inner();
        let cron = self.0.pause_cron(&caller, cron_key(&action, &name)?).await?;
        Ok(Response::new(shape::cron((&cron).into())))
    }

    async fn resume_cron(
        &self,
        request: Request<v0::ResumeCronRequest>,
    ) -> Result<Response<v0::Cron>, Status> {
        let caller = caller(&request)?;
        let v0::ResumeCronRequest { action, name } = request.into_inner();
        let cron = self.0.resume_cron(&caller, cron_key(&action, &name)?).await?;
        Ok(Response::new(shape::cron((&cron).into())))
    }

    async fn run_cron(
        &self,
        request: Request<v0::RunCronRequest>,
    ) -> Result<Response<v0::Job>, Status> {
        let caller = caller(&request)?;
        let v0::RunCronRequest { action, name } = request.into_inner();
        let view = self.0.run_cron(&caller, cron_key(&action, &name)?).await?;
        Ok(Response::new(shape::job(&view)))
    }

    async fn get_cron_history(
        &self,
        request: Request<v0::GetCronHistoryRequest>,
    ) -> Result<Response<v0::GetCronHistoryResponse>, Status> {
        let v0::GetCronHistoryRequest { action, name } = request.get_ref();
        let key = cron_key(action, name)?;
        let cron = self.0.get_cron(&caller(&request)?, &key).await?;
        Ok(Response::new(shape::history(&cron)))
    }

    async fn preview_schedule(
        &self,
        request: Request<v0::PreviewScheduleRequest>,
    ) -> Result<Response<v0::PreviewScheduleResponse>, Status> {
        let caller = caller(&request)?;
        let v0::PreviewScheduleRequest { action, schedule, time_zone, count, name, except, only } =
            request.into_inner();
        let cron = cron_key(&action, &name)?;
        let (except, only) = (except.into_iter().collect(), only.into_iter().collect());
        let query = PreviewQuery { cron, schedule, time_zone, count, except, only };
        let preview = self.0.preview(&caller, query).await?;
        Ok(Response::new(shape::preview(preview)))
    }
}
