//! Adds the API token to each call.

use std::fmt;

use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status};

use crate::error::Error;
use crate::transport::address::Prefixed;

/// A channel that authenticates each call.
pub(crate) type Authorized = InterceptedService<Prefixed, Bearer>;

/// An interceptor that adds the bearer token, if there is one, and can ask for heartbeats in a stream.
#[derive(Clone, Default)]
pub(crate) struct Bearer(Option<MetadataValue<Ascii>>, bool);

impl Bearer {
    /// Fails if the token is not a valid header value.
    pub(crate) fn new(token: &str) -> Result<Self, Error> {
        let mut value: MetadataValue<Ascii> = format!("Bearer {}", stint_text::pasted_key(token))
            .parse()
            .map_err(|_| Error::BadToken)?;
        // Keep the token out of header logs.
        value.set_sensitive(true);
        Ok(Self(Some(value), false))
    }

    pub(crate) fn with_heartbeats(&self) -> Self {
        Self(self.0.clone(), true)
    }
}

impl fmt::Debug for Bearer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "Bearer" } else { "anonymous" })
    }
}

impl Interceptor for Bearer {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(value) = &self.0 {
            request.metadata_mut().insert("authorization", value.clone());
        }
        if self.1 {
            request.metadata_mut().insert("stint-heartbeats", MetadataValue::from_static("1"));
        }
        Ok(request)
    }
}
