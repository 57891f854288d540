//! Tests of the `[outbound]` table.

use super::*;

#[test]
fn invalid_outbound_keys_are_named() {
    for (keys, expected) in [
        ("proxy = 'socks5://ann:hunter2@p:1080'", "outbound.proxy: only http://"),
        ("proxy = 'http://ann:hunter2#@p:1'", "percent-encoded"),
        ("no_proxy = ['.internal']", "no effect without `proxy`"),
        ("proxy = 'p:1'\nno_proxy = ['https://a.example']", "without a scheme or port"),
        ("proxy = 'p:1'\nno_proxy = ['a.example:443']", "without a scheme or port"),
        ("proxy = 'p:1'\nno_proxy = ['10.*']", "a network like"),
    ] {
        let error = parse(&format!("{VALID}\n[outbound]\n{keys}")).expect_err(keys).to_string();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn the_proxy_password_is_not_printed() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let tables = "[outbound]\nproxy = 'ann:hunter2@p:1'\n[traces]\nendpoint = 'http://c:4317'";
    std::fs::write(&file, format!("{VALID}\n{tables}")).unwrap();
    let layers = Layers::file(file.path());
    for printed in [
        format!("{:?}", Config::load(&layers).unwrap()),
        format!("{:?}", restart_only_values(&layers).unwrap()),
        show(&layers, false).unwrap(),
        render_for_bundle(&layers).unwrap(),
    ] {
        assert!(!printed.contains("hunter2"), "{printed}");
    }
}
