//! Handlers for `/crons` and `/schedules/next`.

use axum::extract::Request;
use axum::response::Response;
use http::StatusCode;
use stint_core::CronKey;

use super::form;
use super::query::Query;
use super::{answer, body, list};
use crate::api::{Api, ApiError, Caller, CronsQuery, PreviewQuery};
use crate::{parse, shape};

/// Identifies a cron by the action in the path and the optional `name` query parameter.
pub(super) fn key(action: &str, query: &str) -> Result<CronKey, ApiError> {
    parse::cron_key(action, Query::parse(query)?.text("name"))
}

pub(super) async fn list(api: &Api, caller: &Caller, query: &str) -> Result<Response, ApiError> {
    let query = Query::parse(query)?;
    let after = parse::cron_key(query.text("after"), query.text("afterName"))?;
    let query = CronsQuery {
        is_all: query.boolean("all")?,
        action: query.text("action").to_owned(),
        text: query.text("text").to_owned(),
        after,
        limit: query.number("limit")?.unwrap_or(0),
    };
    let crons = list::body("crons", api.list_crons(caller, query).await?, |chunk, cron| {
        serde_json::to_writer(chunk, &shape::cron(cron.into()))
    });
    Ok(answer::json_bytes(StatusCode::OK, crons))
}

pub(super) async fn put(
    api: &Api,
    caller: &Caller,
    request: Request,
) -> Result<Response, ApiError> {
    let form = body::form(api, caller, request, form::cron).await?;
    let cron = api.put_cron(caller, form).await?;
    Ok(answer::json(StatusCode::ACCEPTED, &shape::cron(cron.view())))
}

pub(super) async fn get(api: &Api, caller: &Caller, key: &CronKey) -> Result<Response, ApiError> {
    let cron = api.get_cron(caller, key).await?;
    Ok(answer::json(StatusCode::OK, &shape::cron((&cron).into())))
}

pub(super) async fn delete(api: &Api, caller: &Caller, key: CronKey) -> Result<Response, ApiError> {
    api.delete_cron(caller, key).await?;
    Ok(answer::empty(StatusCode::NO_CONTENT))
}

pub(super) async fn pause(api: &Api, caller: &Caller, key: CronKey) -> Result<Response, ApiError> {
    let cron = api.pause_cron(caller, key).await?;
    Ok(answer::json(StatusCode::ACCEPTED, &shape::cron((&cron).into())))
}

pub(super) async fn resume(api: &Api, caller: &Caller, key: CronKey) -> Result<Response, ApiError> {
    let cron = api.resume_cron(caller, key).await?;
    Ok(answer::json(StatusCode::ACCEPTED, &shape::cron((&cron).into())))
}

pub(super) async fn run(api: &Api, caller: &Caller, key: CronKey) -> Result<Response, ApiError> {
    let view = api.run_cron(caller, key).await?;
    Ok(answer::json(StatusCode::ACCEPTED, &shape::job(&view)))
}

pub(super) async fn history(
    api: &Api,
    caller: &Caller,
    key: &CronKey,
) -> Result<Response, ApiError> {
    let cron = api.get_cron(caller, key).await?;
    Ok(answer::json(StatusCode::OK, &shape::history(&cron)))
}

pub(super) async fn preview(api: &Api, caller: &Caller, query: &str) -> Result<Response, ApiError> {
    let query = Query::parse(query)?;
    let names = |field| {
        let names = query.texts(field).into_iter().flat_map(|text| text.split(','));
        names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
    };
    let wanted = PreviewQuery {
        cron: parse::cron_key(query.text("action"), query.text("name"))?,
        schedule: query.text("schedule").to_owned(),
        time_zone: query.text("timeZone").to_owned(),
        count: query.number("n")?,
        except: names("except"),
        only: names("only"),
    };
    let ticks = api.preview(caller, wanted).await?;
    Ok(answer::json(StatusCode::OK, &shape::preview(ticks)))
}
