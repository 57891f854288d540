//! Parses a server's `docs.json`, for tests that generate requests from it.

use std::collections::BTreeMap;

use serde_json::Value;

use super::http;

/// One operation as `docs.json` describes it.
#[derive(Debug, Clone)]
pub(crate) struct ApiOperation {
    /// The operation ID, which is also the name of the gRPC method.
    pub(crate) name: String,
    pub(crate) method: String,
    /// The path relative to the base path, with an `{id}` placeholder for the resource.
    pub(crate) path: String,
    /// The lowest role that may call it.
    pub(crate) role: String,
    /// The schema of each body field, by name.
    pub(crate) fields: Option<BTreeMap<String, Value>>,
    /// The name and type of each query parameter.
    pub(crate) queries: Vec<(String, String)>,
    /// The response schema, if the response has a body.
    pub(crate) response: Option<Value>,
}

/// A parsed `docs.json`.
#[derive(Debug)]
pub(crate) struct Document {
    pub(crate) operations: Vec<ApiOperation>,
    json: Value,
}

impl Document {
    /// Fetches the document from the server at `address`.
    pub(crate) fn fetch(address: &str) -> Self {
        let json = http::get(address, "/api/v0/docs.json").expect("no docs.json").json();
        let mut document = Self { operations: Vec::new(), json };
        let paths = document.json["paths"].as_object().expect("paths");
        let spec = paths.iter().flat_map(|(path, methods)| {
            let methods = methods.as_object().expect("methods");
            methods.iter().map(|(method, spec)| document.operation(path, method, spec))
        });
        document.operations = spec.collect();
        document
    }

    fn operation(&self, path: &str, method: &str, spec: &Value) -> ApiOperation {
        let empty = Vec::new();
        let parameters = spec["parameters"].as_array().unwrap_or(&empty);
        let body = parameters.iter().find(|parameter| parameter["in"] == "body");
        let fields = body.map(|body| {
            let fields = self.resolve(&body["schema"])["properties"].as_object().expect("fields");
            fields.iter().map(|(name, field)| (name.clone(), field.clone())).collect()
        });
        let queries = parameters.iter().filter(|parameter| parameter["in"] == "query");
        let queries = queries.map(|query| {
            let text = |name: &str| query[name].as_str().unwrap_or_default().to_owned();
            (text("name"), if query["enum"].is_array() { "enum".into() } else { text("type") })
        });
        let responses = spec["responses"].as_object().expect("no responses");
        let response = responses
            .iter()
            .find(|(status, _)| status.starts_with('2'))
            .expect("no success response");
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        ApiOperation {
            name: text(&spec["operationId"]),
            method: method.to_uppercase(),
            path: path.to_owned(),
            role: text(&spec["x-stint-role"]),
            fields,
            queries: queries.collect(),
            response: response.1.get("schema").cloned(),
        }
    }

    /// Resolves a `$ref`. Other schemas are returned unchanged.
    pub(crate) fn resolve<'a>(&'a self, schema: &'a Value) -> &'a Value {
        let Some(reference) = schema.get("$ref").and_then(Value::as_str) else { return schema };
        let pointer = reference.strip_prefix('#').expect("external $ref");
        self.json.pointer(pointer).expect("no schema")
    }

    pub(crate) fn methods_for(&self, path: &str) -> Vec<&str> {
        let matching = self.operations.iter().filter(|operation| operation.path == path);
        matching.map(|operation| operation.method.as_str()).collect()
    }
}

impl ApiOperation {
    /// Returns the request path for the resource with this ID.
    pub(crate) fn path_for(&self, id: &str) -> String {
        format!("/api/v0{}", self.path.replace("{id}", id))
    }
}
