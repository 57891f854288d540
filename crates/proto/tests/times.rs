//! Checks that v0 JSON formats times as Go does.

use stint_proto::v0::Job;

#[test]
fn whole_seconds_have_no_fraction() {
    for text in [
        "1970-01-01T00:00:00Z",
        "2017-02-17T01:09:47.771Z",
        "2017-02-18T00:51:02.07Z",
        "2017-02-18T00:51:20Z",
        "9999-12-31T23:59:59.999Z",
    ] {
        let job = Job { last_updated: Some(text.parse().unwrap()), ..Job::default() };
        assert_eq!(serde_json::to_value(&job).unwrap()["lastUpdated"], text);
    }
}
