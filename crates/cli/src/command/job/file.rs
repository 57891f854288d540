//! Parses a file of jobs: JSON Lines, a JSON array, or concatenated objects as printed by `jq`.
//!
//! A job without an idempotency key gets one from the key of the submission, its content and the number of identical
//! jobs before it. The line number is not included, so a file can be corrected, extended or sorted and then
//! resubmitted.

use std::collections::HashMap;
use std::io;
use std::path::Path;

use prost::Message as _;
use serde::de::IgnoredAny;
use sha2::{Digest as _, Sha256};
use stint_client::v0::SubmitJobRequest;
use stint_console::usage::Usage;

use crate::command::JobParser;
use crate::limits::INVALID_JOBS_SHOWN;
use crate::print::{counted, plain};

/// A value with the line on which it starts.
pub(super) type WithLine<T> = (usize, T);

/// Returns the file's name for messages.
pub(super) fn name(file: &Path) -> String {
    if file.as_os_str() == "-" { "standard input".to_owned() } else { file.display().to_string() }
}

/// Reads all jobs, filling in `defaults`.
pub(super) fn read(
    file: &Path,
    defaults: &SubmitJobRequest,
    parse: JobParser,
) -> Result<Vec<WithLine<SubmitJobRequest>>, Usage> {
    let name = name(file);
    let text = if file.as_os_str() == "-" {
        stint_text::read_from(io::stdin())
    } else {
        stint_text::read(file)
    };
    let text = text.map_err(|error| {
        let is_large = matches!(error, stint_text::Error::TooLarge);
        let advice = if is_large { "; split it, for example with `split -C 60m`" } else { "" };
        Usage(format!("{name}: {error}{advice}"))
    })?;
    jobs(&stint_text::normalize_spaces(text.into()), defaults, parse).map_err(|errors| {
        let shown = errors.iter().take(INVALID_JOBS_SHOWN);
        let shown: Vec<_> =
            shown.map(|(line, why)| format!("{name}:{line}: {}", plain(why))).collect();
        Usage(format!(
            "{}\n{}; nothing was submitted",
            shown.join("\n"),
            counted(errors.len(), "error")
        ))
    })
}

fn jobs(
    text: &str,
    defaults: &SubmitJobRequest,
    parse: JobParser,
) -> Result<Vec<WithLine<SubmitJobRequest>>, Vec<WithLine<String>>> {
    let (mut jobs, mut errors) = (Vec::new(), Vec::new());
    for (line, json) in objects(text).map_err(|errors| vec![errors])? {
        match parse(json).and_then(|job| with_defaults(&job, defaults)) {
            Ok(job) => jobs.push((line, job)),
            Err(why) => errors.push((line, why)),
        }
    }
    if errors.is_empty() { Ok(jobs) } else { Err(errors) }
}

/// Gives each job that has no idempotency key one that follows from `key`.
pub(super) fn add_keys(jobs: &mut [WithLine<SubmitJobRequest>], key: &str) {
    let mut duplicates: HashMap<u128, u32> = HashMap::new();
    let scope = Sha256::new_with_prefix(Sha256::digest(key));
    for (_, job) in jobs.iter_mut().filter(|(_, job)| job.idempotency_key.is_empty()) {
        let hash: [u8; 32] = scope.clone().chain_update(job.encode_to_vec()).finalize().into();
        let hash = u128::from_be_bytes(*hash.first_chunk().expect("SHA-256 has 32 bytes"));
        let number = duplicates.entry(hash).and_modify(|count| *count += 1).or_default();
        job.idempotency_key = format!("{hash:032x}.{number}");
    }
}

/// Splits a text into JSON objects, skipping whitespace, commas, comments and array brackets.
fn objects(mut rest: &str) -> Result<Vec<WithLine<&str>>, WithLine<String>> {
    let (mut all, mut line, mut array) = (Vec::new(), 1, None);
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '{' => object_bytes(rest, line)?,
            '[' if array.is_none() => {
                array = Some(line);
                1
            }
            ']' if array.is_some() => {
                array = None;
                1
            }
            _ if first == '#' || rest.starts_with("//") => rest.find('\n').unwrap_or(rest.len()),
            // Also skip the RFC 7464 record separator and the DOS end-of-file marker.
            ',' | '\u{1e}' | '\u{1a}' => 1,
            _ if first.is_whitespace() => first.len_utf8(),
            _ => {
                return Err((
                    line,
                    format!(
                        "expected a job in JSON, got {first:?}. The file needs one object on each line, such as \
                         {{\"action\":\"mail\",\"parameters\":{{\"to\":\"ann\"}}}}, and cannot be CSV"
                    ),
                ));
            }
        };
        let piece;
        (piece, rest) = rest.split_at(length);
        all.extend((first == '{').then_some((line, piece)));
        line += piece.matches('\n').count();
    }
    array.map_or(Ok(all), |line| {
        Err((line, "this [ is never closed; is the file truncated?".to_owned()))
    })
}

/// Returns the length of the object at the start of `text`. `line` is used in errors.
fn object_bytes(text: &str, line: usize) -> Result<usize, WithLine<String>> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let Some(Err(error)) = values.next() else { return Ok(values.byte_offset()) };
    if error.is_eof() {
        return Err((line, "the file ends in the middle of this job; is it truncated?".to_owned()));
    }
    let why = error.to_string();
    let why = why.split(" at line ").next().unwrap_or_default();
    let place = match error.line() {
        0 | 1 => format!("at byte {}", error.column()),
        lines => format!("on line {}", line + lines - 1),
    };
    Err((line, format!("invalid JSON: {why} {place}")))
}

/// Fills in the job's missing fields from the command line. Parameters are filled in one by one.
fn with_defaults(
    job: &SubmitJobRequest,
    defaults: &SubmitJobRequest,
) -> Result<SubmitJobRequest, String> {
    // The command line's key only scopes the generated keys, and a job's capacity replaces the default.
    let mut merged = SubmitJobRequest { idempotency_key: String::new(), ..defaults.clone() };
    merged.capacity_map.take_if(|_| job.capacity_map.is_some());
    // Protobuf's merge overwrites exactly the fields that the job sets.
    merged.merge(job.encode_to_vec().as_slice()).expect("an encoded message decodes");
    if merged.action.is_empty() {
        return Err(
            "no \"action\"; add one, or give a default: stint job submit ACTION --from FILE"
                .to_owned(),
        );
    }
    Ok(merged)
}

#[cfg(test)]
mod tests {
    use stint_gateway::job_of_json;

    use super::*;

    fn keys(text: &str, scope: &str) -> Vec<String> {
        let mut jobs = jobs(text, &SubmitJobRequest::default(), job_of_json).unwrap();
        add_keys(&mut jobs, scope);
        jobs.into_iter().map(|(_, job)| job.idempotency_key).collect()
    }

    #[test]
    fn idempotency_key_is_stable() {
        let lines = "{\"action\":\"a\"}\n{\"action\":\"a\"}\n";
        let expected = ["b2c916f8c8852eedc522c266209022b0.0", "b2c916f8c8852eedc522c266209022b0.1"];
        for text in [
            lines,
            "# two\n\n{\"action\":\"a\"},\n// more\n{\"Action\":\"a\",\"retries\":null}",
            "[\n  {\n    \"action\": \"a\"\n  },\n  {\"action\": \"\\u0061\"}\n]",
        ] {
            assert_eq!(keys(text, "f"), expected, "{text}");
        }
        assert_ne!(keys(lines, "g"), expected);
    }

    #[test]
    fn error_has_the_line_of_its_job() {
        for (text, expected) in [
            ("{\"action\":\"a\"\n{\"action\":\"b\"}", "on line 4"),
            ("{\"action\":\"a", "truncated"),
            ("[{\"action\":\"a\"},\n", "never closed"),
            ("action,retries", "expected a job"),
            ("{}", "no \"action\""),
            (r#"{"action":"a","params":{}}"#, "params: there is no such field"),
            (r#"{"action":"a","where":"gpu &&"}"#, "where: "),
        ] {
            let text = format!("{{\"action\":\n\"a\"}}\n{text}");
            let errors = jobs(&text, &SubmitJobRequest::default(), job_of_json).unwrap_err();
            assert!(matches!(&*errors, [(3, why)] if why.contains(expected)), "{text}: {errors:?}");
        }
    }

    #[test]
    fn job_fields_override_the_command_line() {
        let job = |json| job_of_json(json).unwrap();
        let defaults =
            job(r#"{"action":"a","priority":9,"retries":2,"parameters":{"A":"1","B":"1"}}"#);
        let line = job(r#"{"retries":0,"parameters":{"A":2,"C":true}}"#);
        let both = job(
            r#"{"action":"a","priority":9,"retries":0,"parameters":{"A":"2","B":"1","C":"true"}}"#,
        );
        assert_eq!(with_defaults(&line, &defaults), Ok(both));
        let defaults = job(r#"{"action":"a","capacityMap":{"x":1},"idempotencyKey":"k"}"#);
        let line = job(r#"{"action":"b","capacityMap":{"y":1}}"#);
        assert_eq!(with_defaults(&line, &defaults), Ok(line));
    }
}
