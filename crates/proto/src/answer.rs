//! Implements a gRPC service trait by forwarding to a type's inherent methods.

use std::pin::Pin;

use tonic::{Response, Status};

/// Implements a service trait for a type. Each method calls the inherent method of the same name.
///
/// With `async_trait`, the compiler proves `Send` for all of a replica's types separately in each method,
/// which took two thirds of the gateway's compile time. A nested function has none of the method's lifetimes,
/// so the proof is cached and shared by all methods.
#[macro_export]
macro_rules! service {
    ($service:ident for $server:ident $(, $stream:ident = $stream_type:ty)* {
        $($method:ident($request:ty) -> $reply:ty;)*
    }) => {
        impl $service for $server {
            $(type $stream = $stream_type;)*
            $(fn $method<'a, 'b>(
                &'a self,
                request: ::tonic::Request<$request>,
            ) -> $crate::Answer<'b, $reply>
            where
                'a: 'b,
                Self: 'b,
            {
                fn answer(
                    server: $server,
                    request: ::tonic::Request<$request>,
                ) -> $crate::Answer<'static, $reply> {
                    Box::pin(async move { server.$method(request).await })
                }
                answer(self.clone(), request)
            })*
        }
    };
}

/// The boxed future that a service trait's methods return.
pub type Answer<'a, T> = Pin<Box<dyn Future<Output = Result<Response<T>, Status>> + Send + 'a>>;
