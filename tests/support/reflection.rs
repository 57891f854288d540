//! Discovers a server's gRPC methods by reflection and calls them dynamically.

use std::collections::BTreeMap;
use std::time::Duration;

use http::uri::PathAndQuery;
use prost::Message as _;
use prost::bytes::Buf as _;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, MethodDescriptor};
use prost_types::FileDescriptorProto;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use tonic_reflection::pb::v1::{ServerReflectionRequest, ServerReflectionResponse};

/// Longer than any call in a test takes.
const TIMEOUT: Duration = Duration::from_mins(1);

/// A channel that sends the caller's token.
type AuthorizedChannel = InterceptedService<Channel, Bearer>;

/// A dynamic client for all API methods of one server.
pub(crate) struct GrpcMethods {
    runtime: tokio::runtime::Runtime,
    connection: AuthorizedChannel,
    /// The methods by name. Names are unique across services.
    pub(crate) by_name: BTreeMap<String, MethodDescriptor>,
}

/// Sends a token with each call, if there is one.
#[derive(Clone)]
struct Bearer(Option<MetadataValue<Ascii>>);

impl Interceptor for Bearer {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(value) = &self.0 {
            request.metadata_mut().insert("authorization", value.clone());
        }
        Ok(request)
    }
}

impl GrpcMethods {
    /// Fetches the method descriptors from the server at `address`.
    pub(crate) fn fetch(address: &str, token: Option<&str>) -> Self {
        let runtime = super::runtime();
        let value = token.map(|token| format!("Bearer {token}").parse().expect("invalid header"));
        let endpoint = Endpoint::new(format!("http://{address}")).expect("invalid endpoint");
        let channel = runtime.block_on(endpoint.connect()).expect("connection failed");
        let connection = InterceptedService::new(channel, Bearer(value));
        let files = runtime.block_on(files(connection.clone()));
        let mut pool = DescriptorPool::new();
        pool.add_file_descriptor_protos(files).expect("invalid descriptors");
        let services: Vec<_> = pool.services().collect();
        let methods = services.iter().filter(|service| service.full_name().starts_with("stint."));
        let methods = methods.flat_map(|service| service.methods().collect::<Vec<_>>());
        let mut by_name = BTreeMap::new();
        // `StreamWaits` is no operation of its own, and has its own tests.
        for method in methods.filter(|method| !method.is_client_streaming()) {
            let previous = by_name.insert(method.name().to_owned(), method);
            assert!(previous.is_none(), "duplicate method name: {previous:?}");
        }
        Self { runtime, connection, by_name }
    }

    /// Returns the paths of all methods.
    pub(crate) fn paths(&self) -> impl Iterator<Item = String> {
        self.by_name.values().map(path)
    }

    /// Returns the path of each method by its name.
    pub(crate) fn paths_by_name(&self) -> BTreeMap<String, String> {
        self.by_name.iter().map(|(name, method)| (name.clone(), path(method))).collect()
    }

    /// Calls a method and returns up to `responses_max` responses.
    pub(crate) fn call(
        &self,
        method: &MethodDescriptor,
        request: DynamicMessage,
        responses_max: usize,
    ) -> Result<Vec<DynamicMessage>, Status> {
        let path = PathAndQuery::try_from(path(method)).expect("invalid path");
        let mut client = tonic::client::Grpc::new(self.connection.clone());
        let call = async {
            client.ready().await.expect("connection failed");
            // A unary response can be read as a stream of one message.
            let codec = DynamicCodec(method.output());
            let mut stream =
                client.server_streaming(Request::new(request), path, codec).await?.into_inner();
            let mut responses = Vec::new();
            while responses.len() < responses_max {
                match stream.message().await? {
                    Some(response) => responses.push(response),
                    None => break,
                }
            }
            Ok(responses)
        };
        let responses = self.runtime.block_on(async { tokio::time::timeout(TIMEOUT, call).await });
        responses.unwrap_or_else(|_| panic!("{}: no response", method.full_name()))
    }
}

/// Returns the request path of a method.
fn path(method: &MethodDescriptor) -> String {
    format!("/{}/{}", method.parent_service().full_name(), method.name())
}

/// Fetches all file descriptors that the stint services need.
async fn files(connection: AuthorizedChannel) -> Vec<FileDescriptorProto> {
    let mut client = ServerReflectionClient::new(connection);
    let response = send(&mut client, MessageRequest::ListServices(String::new())).await;
    let MessageResponse::ListServicesResponse(services) = response else {
        panic!("expected a service list: {response:?}");
    };
    let stint_services =
        services.service.into_iter().filter(|service| service.name.starts_with("stint."));
    let mut pending: Vec<_> =
        stint_services.map(|service| MessageRequest::FileContainingSymbol(service.name)).collect();
    let mut descriptors: BTreeMap<String, FileDescriptorProto> = BTreeMap::new();
    while let Some(query) = pending.pop() {
        let MessageResponse::FileDescriptorResponse(files) = send(&mut client, query).await else {
            panic!("expected a file descriptor");
        };
        for file in files.file_descriptor_proto {
            let file = FileDescriptorProto::decode(file.as_slice()).expect("invalid descriptors");
            let missing = file.dependency.iter().filter(|name| !descriptors.contains_key(*name));
            pending.extend(missing.cloned().map(MessageRequest::FileByFilename));
            descriptors.insert(file.name().to_owned(), file);
        }
    }
    descriptors.into_values().collect()
}

async fn send(
    client: &mut ServerReflectionClient<AuthorizedChannel>,
    query: MessageRequest,
) -> MessageResponse {
    let request = ServerReflectionRequest { host: String::new(), message_request: Some(query) };
    let responses = client.server_reflection_info(tokio_stream::once(request)).await;
    let response =
        responses.expect("request failed").into_inner().message().await.expect("request failed");
    let response =
        response.and_then(|response: ServerReflectionResponse| response.message_response);
    response.expect("request failed")
}

/// A codec for messages that are known only by their descriptors.
struct DynamicCodec(MessageDescriptor);

impl Codec for DynamicCodec {
    type Encode = DynamicMessage;
    type Decode = DynamicMessage;
    type Encoder = DynamicEncoder;
    type Decoder = DynamicDecoder;

    fn encoder(&mut self) -> DynamicEncoder {
        DynamicEncoder
    }

    fn decoder(&mut self) -> DynamicDecoder {
        DynamicDecoder(self.0.clone())
    }
}

struct DynamicEncoder;

impl Encoder for DynamicEncoder {
    type Item = DynamicMessage;
    type Error = Status;

    fn encode(&mut self, item: DynamicMessage, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        item.encode(buffer).map_err(|error| Status::internal(error.to_string()))
    }
}

struct DynamicDecoder(MessageDescriptor);

impl Decoder for DynamicDecoder {
    type Item = DynamicMessage;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<DynamicMessage>, Status> {
        let bytes = buffer.copy_to_bytes(buffer.remaining());
        let message = DynamicMessage::decode(self.0.clone(), bytes);
        message.map(Some).map_err(|error| Status::internal(error.to_string()))
    }
}
