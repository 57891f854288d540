//! Tests that an entry of the table is all that the views need. `alarms::views` compares them on real problems.

use std::collections::BTreeSet;

use stint_core::State;

use super::{cluster, search};
use crate::api::problems::items::for_cluster;
use crate::api::problems::{Alert, KINDS, Kind, Problem, Search, Section};
use crate::api::{alerts, attention, gauges, issues};

fn one_problem<'a>(_: &'a Search<'_>) -> Vec<Problem<'a>> {
    let item = || for_cluster("the text".to_owned());
    vec![Problem { count: 7, ..Problem::of_action("scan", item) }.titled("the title".to_owned())]
}

#[test]
fn the_views_agree_on_each_kind() {
    for (index, kind) in KINDS.iter().enumerate() {
        let kinds = [Kind { find: one_problem, ..*kind }];
        let (in_status, elsewhere) = search(&cluster(3), &State::default(), |search| {
            let status = attention::list(search, &kinds);
            let items = status.items.into_iter().chain(status.maintenance);
            let in_status: Vec<_> =
                items.map(|it| it.description).chain(status.forecasts).collect();
            let found = alerts::of_cluster(search, &kinds);
            let alerts = [found.cluster, found.workers, found.early].concat().into_iter();
            let alerts = alerts.chain(alerts::of_schedules(search, &kinds, &BTreeSet::new()));
            let warnings = issues::warnings(search, &kinds).issues.into_iter();
            let samples = gauges::gauges(search, &kinds).into_values().flatten();
            let elsewhere = (
                Vec::from_iter(warnings.map(|issue| issue.description)),
                Vec::from_iter(alerts.map(|(_, detail)| detail)),
                Vec::from_iter(samples.map(|(_, count)| count)),
            );
            (in_status, elsewhere)
        });
        let text = |is_shown: bool| Vec::from_iter(is_shown.then(|| "the text".to_owned()));
        let count = Vec::from_iter(kind.gauge.map(|_| 7));
        let expected = (text(kind.warn.is_some()), text(kind.alert.is_some()), count);
        assert_eq!(elsewhere, expected, "entry {index}");
        // An alert or a gauge sends its reader to the status.
        let needs_status = kind.alert.is_some() || kind.gauge.is_some();
        assert_eq!(
            in_status,
            text(needs_status || kind.section != Section::Omitted),
            "entry {index}"
        );
    }
}

#[test]
fn a_scrape_describes_no_problem() {
    fn only_counted<'a>(_: &'a Search<'_>) -> Vec<Problem<'a>> {
        vec![Problem::of_action("scan", || panic!("described")).merged_if(|| panic!("merged"))]
    }
    for kind in KINDS {
        let find = if kind.gauge.is_some() { only_counted } else { never };
        let kinds = [Kind { find, ..*kind }];
        search(&cluster(3), &State::default(), |search| gauges::gauges(search, &kinds));
    }
}

#[test]
fn the_poll_for_alerts_searches_no_schedules() {
    let is_polled =
        |it: &Kind| matches!(it.alert, Some(Alert::Cluster | Alert::Worker | Alert::Early));
    let others = KINDS.iter().filter(|it| !is_polled(it)).map(|it| Kind { find: never, ..*it });
    let kinds: Vec<_> = others.collect();
    search(&cluster(3), &State::default(), |search| alerts::of_cluster(search, &kinds));
}

fn never<'a>(_: &'a Search<'_>) -> Vec<Problem<'a>> {
    panic!("a view has searched for a kind that it does not show")
}
