//! The retry of a parent runs only those children whose work is undone.

#![cfg(all_tests)]

use super::Shop;

/// `charge` fails for eve until the outage ends. `once` fails the second time that it runs.
const CHILDREN: &str = r#"
[actions.charge]
shell = '[ $STINT_PARAM_WHO != eve ] || [ -e DIR/up ] || exit 1; echo $STINT_PARAM_WHO | tee -a DIR/ledger > $STINT_RESULT'
parameters = { who = {}, currency.default = "EUR" }
[actions.once]
shell = 'mkdir DIR/first || ! mkdir DIR/second || exit 1; echo once >> DIR/ledger'
[actions.books.steps]
extract.shell = 'echo extract >> DIR/ledger'
load = { after = "extract", shell = 'test -e DIR/up && echo load >> DIR/ledger' }
[actions.region]
shell = 'STINT job submit charge -p who=dan && STINT job submit charge -p who=eve'
children = true
"#;

fn shop(script: &str, keys: &str) -> Shop {
    Shop::open(&format!(
        "{CHILDREN}[actions.billing]\nshell = '''{script}'''\nchildren = true\n{keys}"
    ))
}

#[test]
fn a_retry_keeps_successful_children_grandchildren_and_steps() {
    let batch = r#"printf '{"action":"%s"}\n' region books | STINT job submit --from -"#;
    let shop = shop(&format!("STINT job submit charge -p who=ann && {batch}"), "");
    let parent = shop.finish("billing");
    assert_eq!(shop.sorted_ledger(), "ann dan extract");
    shop.end_outage();

    shop.run(&format!("job retry {parent}")).assert_code(0);

    assert_eq!(shop.sorted_ledger(), "ann dan eve extract load");
    assert_eq!(shop.json("job failures")["total"], 0);
    shop.run(&format!("job retry {parent} --again")).assert_code(0);
    assert_eq!(shop.sorted_ledger(), "ann ann dan dan eve eve extract extract load load");
}

#[test]
fn identical_children_run_as_often_as_one_try_asks() {
    let shop = shop(
        "for _ in 1 2 3; do STINT job submit once --wait || exit; done",
        "retries = 1\nbackoff = '0s'",
    );
    shop.finish("billing");
    assert_eq!(shop.ledger(), "once once once");
    assert_eq!(shop.json("job failures")["total"], 0);
}

#[test]
fn a_retry_reads_the_result_of_an_earlier_child() {
    let script = "id=$(STINT job submit charge -p who=ann) && STINT job wait $id && test -e DIR/up && \
                  echo read-$(STINT job result $id) >> DIR/ledger";
    let shop = shop(script, "");
    shop.finish("billing");
    shop.end_outage();
    shop.run("job retry --action billing").assert_code(0);
    assert_eq!(shop.ledger(), "ann read-ann");
}

#[test]
fn a_child_that_was_repaired_by_hand_is_not_repeated() {
    let shop = shop("STINT job submit charge -p who=eve", "");
    let parent = shop.finish("billing");
    shop.end_outage();
    shop.run("job retry --unresolved").assert_code(0);
    assert_eq!(shop.ledger(), "eve");
    shop.run(&format!("job retry {parent}")).assert_code(0);
    assert_eq!(shop.ledger(), "eve");
    assert_eq!(shop.json("job list --action billing")["jobs"][0]["status"], "done");
}
