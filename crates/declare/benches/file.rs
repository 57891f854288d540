//! Benchmarks parsing a jobs file and computing its differences. The cost per schedule should not depend on
//! their number.
//!
//! `cargo bench -p stint-declare --bench file`

use std::fmt::Write as _;
use std::hint::black_box;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use stint_declare::{File, SourceFile, differences, read};

/// The number of schedules per action.
const SCHEDULES: u64 = 5;

fn text(actions: u64) -> String {
    let mut text = "[defaults]\ntime_zone = \"Europe/Berlin\"\n".to_owned();
    for number in 0..actions {
        let table = format!("actions.sync-{number}");
        let command = "command = [\"/usr/local/bin/sync\", \"{param:region}\"]\nretries = 2";
        writeln!(text, "[{table}]\n{command}").expect("writing to a String cannot fail");
        for schedule in 0..SCHEDULES {
            let when = format!("{} {} 1 6 *", number % 60, number / 60 % 24);
            let keys = format!("name = \"{schedule}\"\nschedule = \"{when}\"");
            let parameters = format!("parameters = {{ region = \"{schedule}\" }}");
            writeln!(text, "[[{table}.schedules]]\n{keys}\n{parameters}")
                .expect("writing to a String cannot fail");
        }
    }
    text
}

fn file(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("declarations");
    group.sample_size(10);
    for actions in [100, 10_000] {
        let source = [SourceFile::of_text("jobs.toml", &text(actions))];
        let known = read(&source).expect("the file is valid");
        let schedules = actions * SCHEDULES;
        group.throughput(Throughput::Elements(schedules));
        group.bench_function(format!("{schedules} schedules are read"), |b| {
            b.iter(|| read(black_box(&source)));
        });
        group.bench_function(format!("{schedules} schedules are new"), |b| {
            b.iter(|| differences(&File::default(), black_box(&known), true));
        });
        group.bench_function(format!("{schedules} schedules are there"), |b| {
            b.iter(|| differences(&known, black_box(&known), true));
        });
    }
}

criterion_group!(benches, file);
criterion_main!(benches);
