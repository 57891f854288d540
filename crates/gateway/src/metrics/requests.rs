//! Lock-free request counters by route and status code.

use std::time::Duration;

use stint_consensus::{Counter, LatencyHistogram};

use crate::operation::Operation;

/// The `route` label of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    Operation(Operation),
    /// A health probe.
    Probe,
    /// Any other path, or a request that was rejected before routing.
    Other,
}

/// The status of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Code {
    Http(u16),
    Grpc(tonic::Code),
}

/// The HTTP statuses with their own counter. The final 0 stands for all others.
const STATUSES: [u16; 20] = [
    200, 201, 202, 204, 400, 401, 403, 404, 405, 406, 408, 409, 410, 413, 415, 429, 500, 503, 507,
    0,
];

/// The names of the gRPC codes, indexed by number.
const CODES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];

/// The counters of one route.
#[derive(Debug, Default)]
struct RouteMetrics {
    statuses: [Counter; STATUSES.len()],
    codes: [Counter; CODES.len()],
    times: LatencyHistogram,
}

/// The counters of all routes.
#[derive(Debug)]
pub(crate) struct Requests(Vec<(Route, RouteMetrics)>);

impl Default for Requests {
    fn default() -> Self {
        let operations = Operation::ALL.into_iter().map(Route::Operation);
        let routes = operations.chain([Route::Probe, Route::Other]);
        Self(routes.map(|route| (route, RouteMetrics::default())).collect())
    }
}

impl Requests {
    /// Records a response and the time until its headers were ready.
    pub(crate) fn record(&self, route: Route, code: Code, time: Duration) {
        let Some((_, metrics)) = self.0.iter().find(|(known, _)| *known == route) else { return };
        let count = match code {
            Code::Http(status) => {
                let position = STATUSES.iter().position(|known| *known == status);
                metrics.statuses.get(position.unwrap_or(STATUSES.len() - 1))
            }
            Code::Grpc(code) => {
                usize::try_from(i32::from(code)).ok().and_then(|n| metrics.codes.get(n))
            }
        };
        if let Some(count) = count {
            count.increment();
        }
        metrics.times.record(time);
    }

    /// Returns the route, code and count of every non-zero counter.
    pub(super) fn counts(&self) -> Vec<(&'static str, String, u64)> {
        let mut all = Vec::new();
        for (route, metrics) in &self.0 {
            let status =
                |status: u16| if status == 0 { "other".to_owned() } else { status.to_string() };
            let statuses = STATUSES.iter().map(|known| status(*known)).zip(&metrics.statuses);
            let codes = CODES.iter().map(|code| (*code).to_owned()).zip(&metrics.codes);
            let counted =
                statuses.chain(codes).map(|(code, count)| (route.name(), code, count.read()));
            all.extend(counted.filter(|(_, _, count)| *count > 0));
        }
        all
    }

    /// Returns the latency histograms of the routes that have had requests.
    pub(super) fn times(&self) -> Vec<(&'static str, stint_consensus::Distribution)> {
        let all = self.0.iter().map(|(route, metrics)| (route.name(), metrics.times.read()));
        all.filter(|(_, times)| times.count > 0).collect()
    }
}

impl Code {
    /// Returns the code as a label, such as `202` or `NOT_FOUND`.
    pub(crate) fn text(self) -> String {
        match self {
            Self::Http(status) => status.to_string(),
            Self::Grpc(code) => {
                let position = usize::try_from(i32::from(code)).ok();
                position.and_then(|n| CODES.get(n)).copied().unwrap_or("UNKNOWN").to_owned()
            }
        }
    }

    /// Returns whether the request was rejected by a limit.
    pub(crate) fn is_too_many(self) -> bool {
        match self {
            Self::Http(status) => status == http::StatusCode::TOO_MANY_REQUESTS.as_u16(),
            Self::Grpc(code) => code == tonic::Code::ResourceExhausted,
        }
    }

    /// Returns whether the code is a server error.
    pub(crate) fn is_failure(self) -> bool {
        match self {
            Self::Http(status) => status >= 500,
            Self::Grpc(code) => {
                use tonic::Code;
                matches!(code, Code::Unknown | Code::Internal | Code::Unavailable | Code::DataLoss)
            }
        }
    }
}

impl Route {
    pub(crate) fn name(self) -> &'static str {
        match self {
            // An operation has the name of its gRPC method.
            Self::Operation(operation) => operation.grpc().1,
            Self::Probe => "probe",
            Self::Other => "other",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_requests_by_route_and_code() {
        let requests = Requests::default();
        let submit = Route::Operation(Operation::SubmitJob);
        for (route, code) in [
            (submit, Code::Http(202)),
            (submit, Code::Http(202)),
            (submit, Code::Grpc(tonic::Code::Ok)),
            (submit, Code::Http(418)),
            (Route::Other, Code::Http(404)),
            (Route::Probe, Code::Grpc(tonic::Code::Unauthenticated)),
        ] {
            requests.record(route, code, Duration::from_millis(1));
        }
        let expected = [
            ("SubmitJob", "202", 2),
            ("SubmitJob", "other", 1),
            ("SubmitJob", "OK", 1),
            ("probe", "UNAUTHENTICATED", 1),
            ("other", "404", 1),
        ]
        .map(|(route, code, count)| (route, code.to_owned(), count));
        assert_eq!(requests.counts(), expected);
        let times: Vec<_> =
            requests.times().into_iter().map(|(route, t)| (route, t.count)).collect();
        assert_eq!(times, [("SubmitJob", 4), ("probe", 1), ("other", 1)]);
    }
}
