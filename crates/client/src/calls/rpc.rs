//! The API's gRPC services, and the `rpc` macro that calls one of their methods.

pub(crate) use stint_proto::v0::action_configs_client::ActionConfigsClient;
pub(crate) use stint_proto::v0::actions_client::ActionsClient;
pub(crate) use stint_proto::v0::attention_client::AttentionClient;
pub(crate) use stint_proto::v0::audit_client::AuditClient;
pub(crate) use stint_proto::v0::checks_client::ChecksClient;
pub(crate) use stint_proto::v0::cluster_client::ClusterClient;
pub(crate) use stint_proto::v0::crons_client::CronsClient;
pub(crate) use stint_proto::v0::declarations_client::DeclarationsClient;
pub(crate) use stint_proto::v0::events_client::EventsClient;
pub(crate) use stint_proto::v0::failures_client::FailuresClient;
pub(crate) use stint_proto::v0::jobs_client::JobsClient;
pub(crate) use stint_proto::v0::notifiers_client::NotifiersClient;
pub(crate) use stint_proto::v0::queues_client::QueuesClient;
pub(crate) use stint_proto::v0::secrets_client::SecretsClient;
pub(crate) use stint_proto::v0::settings_client::SettingsClient;
pub(crate) use stint_proto::v0::stats_client::StatsClient;
pub(crate) use stint_proto::v0::tokens_client::TokensClient;
pub(crate) use stint_proto::v0::waits_client::WaitsClient;
pub(crate) use stint_proto::v0::workers_client::WorkersClient;
pub(crate) use stint_proto::v0::workflows_client::WorkflowsClient;

/// Connects a service to a channel, such as `service!(JobsClient, channel)`.
macro_rules! service {
    ($service:ident, $channel:expr) => {
        $crate::calls::rpc::$service::new($channel)
            .max_decoding_message_size($crate::limits::RESPONSE_BYTES_MAX)
    };
}

/// Returns a closure that sends a copy of a request to one replica, such as `rpc!(JobsClient.get_job(request))`.
macro_rules! rpc {
    ($service:ident.$method:ident($request:expr)) => {
        |channel: $crate::transport::bearer::Authorized| async {
            $crate::calls::rpc::service!($service, channel).$method(Clone::clone(&$request)).await
        }
    };
}

/// Returns the retry policy that the API declares for a method without an idempotency key.
macro_rules! policy {
    ($method:ident) => {
        $crate::transport::retry::Retry::from(stint_proto::schema::safety::$method)
    };
}

/// Sends a write with that policy, such as `change!(client, CronsClient.put_cron(request))`.
macro_rules! change {
    ($client:expr, $service:ident.$method:ident($request:expr)) => {
        $client.change(
            $crate::calls::rpc::policy!($method),
            $crate::calls::rpc::rpc!($service.$method($request)),
        )
    };
}

/// Follows `next` through all pages of a list, and collects the field `$items` of each.
macro_rules! all_pages {
    ($client:ident, $service:ident.$method:ident($request:ident), $items:ident) => {{
        let mut list = Vec::new();
        let mut request = stint_proto::v0::$request::default();
        loop {
            let rpc = $crate::calls::rpc::rpc!($service.$method(request));
            let part = $client.call(rpc).await?;
            list.extend(part.$items);
            if part.next.is_empty() {
                break Ok(list);
            }
            request.after = part.next;
        }
    }};
}

pub(crate) use {all_pages, change, policy, rpc, service};
