//! Describes the replica to the collector. The SDK's own detectors do not percent-decode, and their default service
//! name would replace ours.

use opentelemetry::KeyValue;
use opentelemetry_sdk::Resource;
use percent_encoding::percent_decode_str;
use stint_core::WorkerId;

/// Returns the defaults, overridden by `OTEL_RESOURCE_ATTRIBUTES` and then by `OTEL_SERVICE_NAME`.
pub(crate) fn from_environment(replica: WorkerId) -> Resource {
    let variable = |name| std::env::var(name).unwrap_or_default();
    build(replica, &variable("OTEL_RESOURCE_ATTRIBUTES"), variable("OTEL_SERVICE_NAME").trim())
}

fn build(replica: WorkerId, attributes: &str, service_name: &str) -> Resource {
    let mut builder = Resource::builder_empty()
        .with_service_name("stint")
        .with_attribute(KeyValue::new("service.instance.id", replica.to_string()))
        .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
        .with_attributes(parse_pairs(attributes).map(|(key, value)| KeyValue::new(key, value)));
    if !service_name.is_empty() {
        builder = builder.with_service_name(service_name.to_owned());
    }
    builder.build()
}

/// Parses a variable of the form `key=value,key=value`, with percent-encoding.
pub(crate) fn parse_pairs(list: &str) -> impl Iterator<Item = (String, String)> {
    let decode = |text: &str| percent_decode_str(text.trim()).decode_utf8_lossy().into_owned();
    let pairs = list.split(',').filter_map(|pair| pair.split_once('='));
    pairs.map(move |(key, value)| (decode(key), decode(value)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_override_the_defaults() {
        for (attributes, service_name, key, expected) in [
            ("", "", "service.name", "stint"),
            ("service.name=a", "", "service.name", "a"),
            ("service.name=a", "b", "service.name", "b"),
            ("x=1, team = a%2Cb+c=,", "", "team", "a,b+c="),
            ("x=1", "b", "service.instance.id", "000000000001"),
        ] {
            let resource = build(WorkerId::new(1).unwrap(), attributes, service_name);
            assert_eq!(resource.get(&key.into()), Some(expected.into()), "{attributes}");
        }
    }
}
