//! Builds the OpenAPI document from endpoints and the types that they take and return.

use crate::error::Envelope;
use leasehold_operations::Operation;
use serde_json::{Map, Value, json};
use utoipa::ToSchema;
use utoipa::openapi::{RefOr, Schema};

/// Second names of fields, as types, field and alias. `utoipa` does not read `#[serde(alias)]`.
const ALIASES: [(&[&str], &str, &str); 6] = [
    (&["CreateExecutionRequest", "MemberRequest"], "execution_kind", "kind"),
    (&["CreateExecutionRequest", "MemberRequest"], "lane_id", "lane"),
    (&["CreateExecutionRequest", "MemberRequest"], "payload", "payload_json"),
    (&["CreateFlowRequest"], "flow_kind", "kind"),
    (&["ChangePriorityRequest"], "new_priority", "priority"),
    (&["CompleteRequest"], "result", "result_json"),
];

/// The media type of server-sent events.
pub const EVENT_STREAM: &str = "text/event-stream";

const STREAMED: &str = "Server-sent events. The schema describes the data of each unnamed one. \
    `end` or `refusal` is the last; after any other end, repeat a GET with `Last-Event-ID`.";

type Definition = (String, RefOr<Schema>);

/// A type whose schema is built on demand.
#[derive(Clone, Copy, Debug)]
pub struct Shape(fn(&mut Vec<Definition>) -> Definition);

impl Shape {
    /// Returns the shape of `T`.
    pub fn of<T: ToSchema>() -> Self {
        Self(|used| {
            T::schemas(used);
            (T::name().into_owned(), T::schema())
        })
    }
}

/// The body of an answer.
#[derive(Clone, Copy, Debug)]
pub enum Content {
    /// No body.
    Empty,
    /// JSON of this type.
    Json(Shape),
    /// Any content of this media type.
    Media(&'static str),
}

/// One method on one path.
#[derive(Clone, Debug, Default)]
pub struct Endpoint {
    /// The group under which the document lists it.
    pub concern: &'static str,
    /// The `operationId`.
    pub name: &'static str,
    /// The HTTP method, in upper case.
    pub method: &'static str,
    /// The path, with `{parameters}`.
    pub path: &'static str,
    /// A struct whose fields are the parameters of the query.
    pub query: Option<Shape>,
    /// The type of the request's body.
    pub body: Option<Shape>,
    /// False if the body may be empty.
    pub is_body_required: bool,
    /// The answers by status, without refusals.
    pub answers: Vec<(u16, Content)>,
}

impl Endpoint {
    /// Returns an endpoint without types.
    pub fn new(concern: &'static str, name: &'static str, method: &'static str, path: &'static str) -> Self {
        Self { concern, name, method, path, ..Self::default() }
    }

    /// Returns the endpoint of a row of the table, without types.
    pub fn of(row: &Operation) -> Self {
        Self::new(row.concern, row.name, row.method, row.path)
    }

    /// Sets the arguments `A` and the answer `O`.
    ///
    /// The path supplies the fields of `A` that it names. The others are the query of a `GET`, or else the body.
    pub fn typed<A: ToSchema, O: ToSchema>(mut self) -> Self {
        *(if self.method == "GET" { &mut self.query } else { &mut self.body }) = Some(Shape::of::<A>());
        self.answers.push((200, Content::Json(Shape::of::<O>())));
        self
    }

    /// Turns the JSON answer into the data of server-sent events.
    pub fn streamed(mut self) -> Self {
        self.answers.push((200, Content::Media(EVENT_STREAM)));
        self
    }

    fn path_parameters(&self) -> impl Iterator<Item = &'static str> {
        self.path.split(['{', '}']).skip(1).step_by(2)
    }
}

/// Returns the document.
///
/// # Errors
///
/// Two different types have the same name. `utoipa` alone would silently keep one of them.
pub fn document(endpoints: &[Endpoint]) -> Result<Value, String> {
    let (mut used, mut paths, mut schemas) = (Vec::new(), json!({}), Map::new());
    for endpoint in endpoints {
        paths[endpoint.path][endpoint.method.to_lowercase()] = operation(endpoint, &mut used);
    }
    let refusal = json!({"description": "A refusal.", "content": content(Shape::of::<Envelope>(), &mut used)});
    for (name, schema) in used {
        if schemas.insert(name.clone(), json!(schema)).is_some_and(|other| other != schemas[&name]) {
            return Err(format!("two types have the name {name}"));
        }
    }
    for (endpoint, body) in endpoints.iter().filter_map(|endpoint| Some((endpoint, endpoint.body?))) {
        let schema = &mut schemas[&body.0(&mut Vec::new()).0];
        // The server refuses unknown fields, except `now`.
        schema["additionalProperties"] = false.into();
        if schema["properties"].get("now").is_none() {
            schema["properties"]["now"] = json!({"description": "Has no effect."});
        }
        for name in endpoint.path_parameters() {
            make_optional(schema, name);
        }
    }
    schemas.iter_mut().for_each(|(name, schema)| add_aliases(name, schema));
    Ok(json!({
        "openapi": "3.1.0",
        "info": {"title": "Leasehold", "version": env!("CARGO_PKG_VERSION")},
        "security": [{"token": []}, {}],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": {"Refusal": refusal},
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        },
    }))
}

fn operation(endpoint: &Endpoint, used: &mut Vec<Definition>) -> Value {
    let mut operation = json!({
        "operationId": endpoint.name,
        "tags": [endpoint.concern],
        "parameters": parameters(endpoint, used),
        "responses": {"default": {"$ref": "#/components/responses/Refusal"}},
    });
    if let Some(body) = endpoint.body {
        operation["requestBody"] = json!({"required": endpoint.is_body_required, "content": content(body, used)});
    }
    for &(status, answer) in &endpoint.answers {
        let description = if status == 201 { "Created." } else { "The answer." };
        operation["responses"][status.to_string()] = match answer {
            Content::Empty => json!({"description": "Nothing to return."}),
            Content::Json(shape) => json!({"description": description, "content": content(shape, used)}),
            Content::Media(EVENT_STREAM) => {
                let item = &operation["responses"]["200"]["content"]["application/json"];
                json!({"description": STREAMED, "content": {EVENT_STREAM: item}})
            }
            Content::Media(media) => json!({"description": description, "content": {media: {}}}),
        };
    }
    operation
}

fn parameters(endpoint: &Endpoint, used: &mut Vec<Definition>) -> Vec<Value> {
    let in_path = endpoint.path_parameters().map(|name| {
        let kind = if matches!(name, "partition" | "attempt_index") { "integer" } else { "string" };
        json!({"name": name, "in": "path", "required": true, "schema": {"type": kind}})
    });
    let query = json!(endpoint.query.map(|query| query.0(used).1));
    let fields = query["properties"].as_object().into_iter().flatten();
    let others = fields.filter(|(name, _)| endpoint.path_parameters().all(|taken| taken != *name));
    let in_query = others.map(|(name, schema)| {
        let required = query["required"].as_array().is_some_and(|names| names.contains(&json!(name)));
        json!({"name": name, "in": "query", "required": required, "schema": schema})
    });
    in_path.chain(in_query).collect()
}

fn content(shape: Shape, used: &mut Vec<Definition>) -> Value {
    let definition = shape.0(used);
    let reference = format!("#/components/schemas/{}", definition.0);
    used.push(definition);
    json!({"application/json": {"schema": {"$ref": reference}}})
}

/// Returns true if the field was required.
fn make_optional(schema: &mut Value, field: &str) -> bool {
    let required = schema.get_mut("required").and_then(Value::as_array_mut);
    required.is_some_and(|names| names.extract_if(.., |name| name == field).count() > 0)
}

fn add_aliases(name: &str, schema: &mut Value) {
    for (_, field, alias) in ALIASES.into_iter().filter(|(types, ..)| types.contains(&name)) {
        schema["properties"][alias] = schema["properties"][field].clone();
        schema["properties"][alias]["description"] = format!("Another name of `{field}`.").into();
        if make_optional(schema, field) {
            // Generators turn `oneOf` into two classes, but keep one with this form.
            schema["if"] = json!({"required": [alias]});
            schema["else"] = json!({"required": [field]});
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{PingAnswer, TagAnswer};

    #[test]
    fn two_types_of_one_name_are_refused() {
        #[derive(serde::Serialize, ToSchema)]
        struct Named {
            other: bool,
        }
        let endpoint = Endpoint::new("a", "b", "POST", "/b").typed::<Named, PingAnswer>();
        assert_eq!(document(&[endpoint]).unwrap_err(), "two types have the name Named");
    }

    #[test]
    fn the_path_supplies_the_arguments_that_it_names() {
        let endpoint = |method| Endpoint::new("a", "b", method, "/{key}").typed::<TagAnswer, PingAnswer>();
        let document = document(&["GET", "PUT"].map(endpoint)).unwrap();
        let parameters = document["paths"]["/{key}"]["get"]["parameters"].as_array().unwrap();
        let places: Vec<_> = parameters.iter().map(|given| [&given["name"], &given["in"]]).collect();
        assert_eq!(json!(places), json!([["key", "path"], ["value", "query"]]));
        assert_eq!(document["components"]["schemas"]["TagAnswer"]["required"], json!(["value"]));
    }
}
