//! Generates random workflows, as input for the tests that use the workflow checker.

use stint_test_rng::Rng;

/// The workflow to submit.
pub const WORKFLOW: &str = "flow";

/// The action of the steps, which the test's workers must offer. It runs for `ms` milliseconds and then fails
/// unless `code` is 0. It must exit with [`SKIP_CODE`] if that is the `code`.
pub const STEP_ACTION: &str = "task";

/// The exit code that skips a step.
pub const SKIP_CODE: i32 = 250;

/// A jobs file that removes the workflows when it is applied with `prune`.
pub const NO_WORKFLOWS: &str = "set = 'flows'\n";

/// Returns a jobs file with a new random [`WORKFLOW`] and a smaller one that it may nest.
pub fn random_workflows(rng: &mut Rng) -> String {
    let mut lines = vec![NO_WORKFLOWS.to_owned()];
    for (workflow, steps_max) in [("inner", 3), (WORKFLOW, 6)] {
        lines.push(format!("[actions.{workflow}]\nmax_running = {}", rng.between(2, 4)));
        for index in 0..rng.between(2, steps_max) {
            lines.push(format!("[actions.{workflow}.steps.s{index}]"));
            lines.push(random_work(rng, workflow == WORKFLOW));
            let after: Vec<_> =
                (0..index).filter(|_| rng.one_in(2)).map(|before| format!("s{before}")).collect();
            if !after.is_empty() {
                let when = rng.one_of(&["success", "success", "success", "failure", "always"]);
                lines.push(format!("after = {after:?}\nwhen = '{when}'"));
            }
            lines.push(format!("may_fail = {}", rng.one_in(5)));
        }
    }
    lines.join("\n")
}

/// Returns the keys that say what a step does.
fn random_work(rng: &mut Rng, may_nest: bool) -> String {
    let (ms, code) = (rng.one_of(&[0, 50, 300, 1_500]), rng.one_of(&[0, 0, 0, 0, 1, SKIP_CODE]));
    let task = format!(
        "action = '{STEP_ACTION}'\nparameters = {{ ms = '{ms}', code = '{code}' }}\nskip_exit_codes = [{SKIP_CODE}]"
    );
    match rng.below(10) {
        0 => "approval = { timeout = '1s' }".to_owned(),
        1 if may_nest => "action = 'inner'".to_owned(),
        2 => format!("{task}\nfor_each = '[1, 2, 3]'\nmax_running = 2"),
        _ => task,
    }
}
