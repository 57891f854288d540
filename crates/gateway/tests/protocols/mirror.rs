//! Checks that every operation has exactly one HTTP route and one gRPC method.

use std::collections::BTreeSet;

use prost::Message as _;
use prost_types::FileDescriptorSet;
use stint_gateway::Operation;

#[test]
fn every_grpc_method_has_one_operation() {
    let descriptors = FileDescriptorSet::decode(stint_proto::v0::DESCRIPTORS).unwrap();
    let mut declared = BTreeSet::new();
    for file in descriptors.file.iter().filter(|file| file.package() == "stint.v0") {
        for service in &file.service {
            for method in &service.method {
                let name = format!("stint.v0.{}", service.name());
                declared.insert((name, method.name().to_owned()));
            }
        }
    }
    let table: Vec<_> = Operation::ALL
        .into_iter()
        .map(Operation::grpc)
        .chain(Operation::STREAM_WAITS_PATH.trim_start_matches('/').split_once('/'))
        .map(|(service, method)| (service.to_owned(), method.to_owned()))
        .collect();
    assert_eq!(table.iter().cloned().collect::<BTreeSet<_>>(), declared);
    assert_eq!(table.len(), declared.len(), "duplicate method in the table: {table:?}");
}

#[test]
fn operations_have_distinct_routes() {
    let paths: BTreeSet<_> = Operation::ALL
        .into_iter()
        .map(Operation::http)
        .map(|(method, path)| (method.to_string(), path))
        .collect();
    assert_eq!(paths.len(), Operation::ALL.len());
    for (_, path) in &paths {
        assert!(path.starts_with('/') && !path.ends_with('/'), "{path}");
    }
}

#[test]
fn method_comments_end_with_their_route() {
    // Readers of the .proto files rely on the route in each method's comment.
    let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/../../proto/stint/v0");
    let sources = std::fs::read_dir(dir).unwrap();
    let text: String =
        sources.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap()).collect();
    for operation in Operation::ALL {
        let (method, path) = operation.http();
        let (_, rpc) = operation.grpc();
        let (before, _) = text.split_once(&format!("rpc {rpc}(")).unwrap();
        let last_line = before.lines().rev().nth(1).unwrap_or_default().trim();
        assert_eq!(last_line, format!("// {method} {}{path}", Operation::BASE_PATH), "{rpc}");
    }
}
