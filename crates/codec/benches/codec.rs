//! Measures encoding and decoding of the commands in a job's lifecycle.
//!
//! `cargo bench -p stint-codec --bench codec`

use std::hint::black_box;

use criterion::{Criterion, criterion_group, criterion_main};
use stint_codec::{check_unstamped, decode_audited, encode_command, stamp};
use stint_core::{
    Command, Epoch, Exit, ExitCause, Finished, JobId, JobSpec, LeaseId, NewJob, Policy, Timestamp,
    WorkerId,
};

const AT: Timestamp = Timestamp::from_ms(1_700_000_000_000);

fn job(number: u64) -> JobId {
    JobId::from_bytes((u128::from(number) << 64).to_be_bytes())
}

fn commands() -> [(&'static str, Command); 3] {
    let worker = WorkerId::new(1).expect("a small number");
    let submit = Command::Submit(NewJob {
        id: job(7),
        id_sequence: 0,
        spec: JobSpec {
            action: "noop".into(),
            parameters: Some([("input".to_owned(), "/srv/scans/0001".to_owned())].into()),
            capacity_map: None,
            deadline: None,
            stop_timeout: None,
        },
        scheduled_at: None,
        retries: None,
        parent: None,
        policy: Policy::default(),
        retry_from: None,
        retry_chain: None,
        start: None,
        extra: None,
        origin: None,
    });
    let exit = Exit { cause: ExitCause::Own, code: 0, signal: None };
    let runs = (1..=64)
        .map(|number| Finished {
            result_encoding: None,
            job: job(number),
            lease: LeaseId(number),
            exit: exit.clone(),
            result: None,
            usage: None,
            output: None,
            error_line: None,
        })
        .collect();
    [
        ("submit", submit),
        ("claim", Command::claim(worker, Epoch(1), 64)),
        ("finish of 64", Command::Finish { worker, epoch: Epoch(1), runs, claim: None }),
    ]
}

fn codec(criterion: &mut Criterion) {
    for (name, command) in commands() {
        let bytes = encode_command(&command);
        let entry = stamp(AT, &bytes);
        assert_eq!(decode_audited(&entry).expect("an entry").1, command);
        criterion.bench_function(&format!("encode {name}"), |b| {
            b.iter(|| stamp(AT, &encode_command(black_box(&command))));
        });
        criterion.bench_function(&format!("decode {name}"), |b| {
            b.iter(|| decode_audited(black_box(&entry)));
        });
        criterion.bench_function(&format!("validate forwarded {name}"), |b| {
            b.iter(|| check_unstamped(black_box(&bytes)));
        });
    }
}

criterion_group!(benches, codec);
criterion_main!(benches);
