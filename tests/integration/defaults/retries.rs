//! Every retry runs only the work that is undone, in its original order.

#![cfg(all_tests)]

use super::Shop;

const JOBS: &str = r#"
[actions.price]
shell = '[ $STINT_PARAM_N = 0 ] || [ -e DIR/up ] || exit 1; echo $STINT_PARAM_N >> DIR/ledger'
max_running = 1
[actions.books.steps]
extract.shell = 'echo extract >> DIR/ledger'
load = { after = "extract", shell = 'test -e DIR/up && echo load >> DIR/ledger' }
"#;

#[test]
fn a_filter_retries_undone_work_in_its_original_order() {
    let shop = Shop::open(JOBS);
    let ids = [0, 1, 2, 3].map(|number| shop.finish(&format!("price -p n={number}")));
    // The latest job of the oldest failure is now the newest.
    shop.run(&format!("job retry {}", ids[1])).assert_code(0);
    assert_eq!(shop.ledger(), "0");
    shop.end_outage();

    shop.run("job retry --action price").assert_code(0);
    assert_eq!(shop.ledger(), "0 1 2 3");

    shop.run("job retry --action price --again").assert_code(0);
    assert_eq!(shop.sorted_ledger(), "0 0 1 1 2 2 3 3");
}

#[test]
fn a_selection_retries_only_the_jobs_that_were_counted() {
    let shop = Shop::open(JOBS);
    shop.finish("price -p n=1");
    let counted = shop.json("job retry --action price --dry-run");
    let selection = counted["selection"].as_str().expect("no selection");
    shop.finish("price -p n=2");
    shop.end_outage();

    let other = shop.run(&format!("job delete --action price --selection {selection}"));
    assert!(other.code != Some(0) && other.err.contains("selection"), "{other:?}");
    shop.run(&format!("job retry --action price --selection {selection}")).assert_code(0);
    assert_eq!(shop.ledger(), "1");
}

#[test]
fn a_run_is_resumed_by_id_and_by_filter() {
    let shop = Shop::open(JOBS);
    let run = shop.finish("books");
    shop.run(&format!("job retry {run}")).assert_code(0);
    assert_eq!(shop.ledger(), "extract");
    shop.end_outage();
    shop.run("job retry --failed").assert_code(0);
    assert_eq!(shop.ledger(), "extract load");

    let refused = shop.run(&format!("job retry {run}")).assert_code(1);
    assert!(
        refused.err.contains("has succeeded") && refused.err.contains("--again"),
        "{refused:?}"
    );
    shop.run(&format!("job retry {run} --again")).assert_code(0);
    assert_eq!(shop.ledger(), "extract load extract load");
}

#[test]
fn a_retry_that_leaves_work_undone_fails() {
    let shop = Shop::open(JOBS);
    shop.finish("books");
    shop.finish("price -p n=1");
    let of_step = shop.run("job retry --failed --action books.load").assert_code(1);
    assert!(of_step.err.contains("stays undone"), "{of_step:?}");
    shop.apply("actions.other.shell = 'true'", &["--prune"]).assert_code(0);
    shop.run("job retry --failed --action price").assert_code(1);
}

#[test]
fn unresolved_work_fails_the_status_and_outlives_retention() {
    let shop = Shop::open(JOBS);
    let [failed, done] = [1, 0].map(|number| shop.finish(&format!("price -p n={number}")));
    shop.run("status").assert_code(1);
    shop.run("settings set --job-history-compaction true --job-history-to-keep 1").assert_code(0);
    let exists = |id: &str| {
        shop.finish("onlinegc_joblogs");
        shop.run(&format!("job get {id}")).code == Some(0)
    };
    assert!(exists(&failed) && !exists(&done));

    shop.run(&format!("job dismiss {failed}")).assert_code(0);

    assert!(!exists(&failed));
    shop.run("status").assert_code(0);
}
