//! Compiles /proto with protox, so that no system protoc is needed.

#[path = "src/descriptor.rs"]
mod descriptor;
#[path = "build/json.rs"]
mod json;
#[path = "build/schema.rs"]
mod schema;

use std::fs;
use std::path::PathBuf;

/// The package of the public API.
const PACKAGE: &str = "stint.v0";

/// The file that only the `(rule)` option needs.
const OPTIONS_FILE: &str = "google/protobuf/descriptor.proto";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=../../proto");
    let files = [
        "stint/v0/jobs.proto",
        "stint/v0/workers.proto",
        "stint/v0/actions.proto",
        "stint/v0/cluster.proto",
        "stint/v0/watch.proto",
        "stint/v0/tokens.proto",
        "stint/v0/audit.proto",
        "stint/v0/crons.proto",
        "stint/v0/action_configs.proto",
        "stint/v0/settings.proto",
        "stint/v0/declarations.proto",
        "stint/v0/queues.proto",
        "stint/v0/attention.proto",
        "stint/v0/failures.proto",
        "stint/v0/workflows.proto",
        "stint/v0/secrets.proto",
        "stint/v0/stats.proto",
        "stint/v0/waits.proto",
        "stint/log/v1/log.proto",
        "stint/log/v1/failures.proto",
        "stint/log/v1/stats.proto",
        "stint/log/v1/maintenance.proto",
        "stint/log/v1/workflow.proto",
        "stint/log/v1/secrets.proto",
        "stint/peer/v1/peer.proto",
        "stint/work/v1/work.proto",
    ];
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    let mut compiler = protox::Compiler::new(["../../proto"])?;
    compiler.include_source_info(true).include_imports(true).open_files(files)?;
    let pool = compiler.descriptor_pool();
    fs::write(out.join("schema.rs"), schema::generate(&pool))?;
    // These descriptors cannot hold the values of custom options, so drop the definition too.
    let mut descriptors = compiler.file_descriptor_set();
    descriptors.file.retain(|file| file.name() != OPTIONS_FILE);
    for file in &mut descriptors.file {
        file.dependency.retain(|name| name != OPTIONS_FILE);
        file.extension.clear();
    }
    // Reflection exposes only the public packages.
    let mut public = descriptors.clone();
    public.file.retain(|file| matches!(file.package(), PACKAGE | "google.protobuf"));
    fs::write(out.join("public.bin"), prost::Message::encode_to_vec(&public))?;
    json::derive_serialize(tonic_prost_build::configure(), &descriptors, &pool)
        .codec_path("crate::codec::Codec")
        .btree_map(".")
        .boxed(".stint.log.v1.Job.flow")
        .bytes(".stint.log.v1.Entry.proposal")
        .bytes(".stint.v0.BackupResponse.data")
        .bytes(".stint.peer.v1.AppendEntriesRequest.entries")
        .bytes(".stint.peer.v1.ProposeRequest.proposals")
        .bytes(".stint.peer.v1.Answered.answer")
        .bytes(".stint.peer.v1.OutputBatch.batch")
        .bytes(".stint.peer.v1.SnapshotFrame.data")
        .compile_fds(descriptors)?;
    Ok(())
}
