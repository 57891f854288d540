//! Child jobs on a cluster with TLS and tokens. The CLI inside a job needs only the environment that the
//! worker provides.

#![cfg(all_tests)]

use super::{attempt_outcomes, output_lines};
use crate::support::program::STINT;
use crate::support::{Cluster, Options};

/// Returns the actions. The parent's script contains no address, CA or token.
fn actions(then_script: &str) -> &'static str {
    let text = format!(
        "[actions.parent]\nchildren = true\ncommand = [\"sh\", \"-c\", '''
set -e
case \"$STINT_CA\" in /*) ;; *) echo no authority >&2; exit 9;; esac
for code in $STINT_PARAM_CODES; do
  {STINT} job submit child -p CODE=$code --idempotency-key $code
done
{then_script}
''']\n\n[actions.child]\ncommand = [\"sh\", \"-c\", \"echo $STINT_CA$STINT_TOKEN; exit $STINT_PARAM_CODE\"]\n"
    );
    Box::leak(text.into_boxed_str())
}

#[test]
fn child_jobs_need_no_setup_with_tls_and_tokens() {
    let then_script =
        format!("{STINT} job wait --children && {STINT} job get $STINT_JOB_ID > /dev/null");
    let options = Options {
        tls: true,
        requires_token: true,
        actions: actions(&then_script),
        ..Options::default()
    };
    let cluster = Cluster::start(&options);
    let submit = |codes: &str| {
        cluster.submit(0, &format!(r#"{{"action":"parent","parameters":{{"CODES":"{codes}"}}}}"#))
    };
    let (good, bad) = (submit("0"), submit("0 3"));

    let job = cluster.wait_for_status(1, &good, "done");
    assert_eq!((&job["childrenLeft"], &job["childrenFailed"]), (&0.into(), &0.into()), "{job}");
    let children = output_lines(&cluster, 2, &good);
    assert_eq!(children.len(), 1, "{children:?}");
    let child = cluster.job(2, &children[0]);
    assert_eq!((&child["status"], &child["parentID"]), (&"done".into(), &good.as_str().into()));
    assert_eq!(
        output_lines(&cluster, 0, &children[0]),
        [""],
        "a job without `children` gets no credentials"
    );

    // `job wait --children` fails if a child has failed.
    let job = cluster.wait_for_status(1, &bad, "error");
    assert_eq!(attempt_outcomes(&job), ["exited"], "{job}");
    assert_eq!((&job["childrenFailed"], &job["attempts"][0]["exitCode"]), (&1.into(), &1.into()));
}
