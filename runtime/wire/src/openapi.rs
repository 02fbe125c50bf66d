//! Builds the OpenAPI document from endpoints and the types that they take and return.
//!
//! The types supply their schemas. The submodules then refine the finished JSON, which needs no code for each type.

mod names;
mod outline;
mod requests;
mod values;

use crate::actors::AddressQuery;
use crate::error::Envelope;
use crate::request::Request;
use leasehold_operations::Operation;
use serde_json::{Map, Value, json};
use utoipa::ToSchema;
use utoipa::openapi::{RefOr, Schema};

/// The media type of server-sent events.
pub const EVENT_STREAM: &str = "text/event-stream";

const STREAMED: &str = "Server-sent events. The schema describes the data of each unnamed event. The last event is \
                        `end`, or `refusal` if the feed has failed, whose data is an error response with its \
                        `status`. If the stream closes without either, send the GET again with \
                        `Last-Event-ID`. Resuming from the id `end` returns 204.";

const SCHEMAS: &str = "#/components/schemas/";

/// The name of a type, and its schema.
type Definition = (String, RefOr<Schema>);

/// A type whose schema is built on demand.
///
/// The function returns the type's own definition, and appends those of the types that it uses to the list.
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

/// The query of a route that takes its namespace there or in the body.
#[derive(Clone, Debug, serde::Deserialize, ToSchema)]
pub struct NamespaceQuery {
    /// The namespace; `default` if absent.
    pub namespace: Option<String>,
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
        let query =
            row.in_namespace.then(Shape::of::<NamespaceQuery>).or(row.at_address.then(Shape::of::<AddressQuery>));
        Self { query, ..Self::new(row.concern, row.name, row.method, row.path) }
    }

    /// Sets the arguments `A` and the answer `O`.
    ///
    /// The path supplies the fields of `A` that it names. The others are the query of `GET` and `DELETE`, or the body.
    pub fn typed<A: ToSchema, O: ToSchema>(mut self) -> Self {
        *(if matches!(self.method, "GET" | "DELETE") { &mut self.query } else { &mut self.body }) =
            Some(Shape::of::<A>());
        self.answering::<O>()
    }

    /// Like [`Self::typed`], for a request `R` that converts to the parameters `P`.
    pub fn converted<R: Request<P> + ToSchema, P, O: ToSchema>(self) -> Self {
        Self { is_body_required: !R::MAY_BE_EMPTY, ..self.typed::<R, O>() }
    }

    /// Sets the answer `O`.
    pub fn answering<O: ToSchema>(mut self) -> Self {
        self.answers.push((200, Content::Json(Shape::of::<O>())));
        self
    }

    /// Turns the JSON answer into the data of server-sent events.
    pub fn streamed(mut self) -> Self {
        self.answers.push((200, Content::Media(EVENT_STREAM)));
        self.answers.push((204, Content::Empty));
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
    // Describe each endpoint. `used` collects the schemas of all types that the endpoints refer to.
    let mut used = Vec::new();
    let mut paths = json!({});
    let mut schemas = Map::new();
    for endpoint in endpoints {
        paths[endpoint.path][endpoint.method.to_lowercase()] = operation(endpoint, &mut used);
    }

    let refusal = json!({"description": "The request failed.", "content": content(Shape::of::<Envelope>(), &mut used)});

    for (name, schema) in used {
        if schemas.insert(name.clone(), json!(schema)).is_some_and(|other| other != schemas[&name]) {
            return Err(format!("two types have the name {name}"));
        }
    }

    // Add what the Rust types do not show. The order matters: `name_all` must see all schemas, and `add_aliases` copies
    // fields, so it must come after `refine` has changed them.
    for (endpoint, body) in endpoints.iter().filter_map(|endpoint| Some((endpoint, endpoint.body?))) {
        requests::complete_body(&mut schemas, &body.0(&mut Vec::new()).0, endpoint);
    }
    values::add_types(&mut schemas)?;
    names::name_all(&mut schemas)?;
    schemas.iter_mut().for_each(|(name, schema)| values::refine(name, schema));
    requests::add_aliases(&mut schemas);

    Ok(json!({
        "openapi": "3.1.0",
        "info": {"title": "Leasehold", "version": env!("CARGO_PKG_VERSION")},
        "security": [{"token": []}, {}],
        "tags": outline::tags(endpoints),
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": {"Refusal": refusal},
            "securitySchemes": {
                "token": {"type": "http", "scheme": "bearer"},
                "read_token": {"type": "apiKey", "in": "query", "name": "token"},
            },
        },
    }))
}

/// Returns the [`document`] as text, with the everyday routes first.
///
/// # Errors
///
/// As [`document`].
pub fn text(endpoints: &[Endpoint]) -> Result<String, String> {
    outline::text(&document(endpoints)?, endpoints).map_err(|error| error.to_string())
}

/// Returns the OpenAPI operation object of an endpoint, and adds the schemas that it refers to to `used`.
fn operation(endpoint: &Endpoint, used: &mut Vec<Definition>) -> Value {
    let mut operation = json!({
        "operationId": endpoint.name,
        "parameters": parameters(endpoint, used),
        "responses": {"default": {"$ref": "#/components/responses/Refusal"}},
    });
    outline::describe(endpoint, &mut operation);

    // The request's body is JSON, except on the exchange route, which takes raw bytes.
    if let Some(body) = endpoint.body {
        operation["requestBody"] = json!({"required": endpoint.is_body_required, "content": content(body, used)});
    }
    let bytes = json!({"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}});
    if endpoint.path == crate::exchange::PATH {
        operation["requestBody"] = json!({"required": true, "content": bytes});
    }

    for &(status, answer) in &endpoint.answers {
        let description = if status == 201 { "Created." } else { "The request succeeded." };
        operation["responses"][status.to_string()] = match answer {
            Content::Empty => json!({"description": "Nothing to return."}),
            Content::Json(shape) => json!({"description": description, "content": content(shape, used)}),
            Content::Media(EVENT_STREAM) => {
                // An earlier round of this loop has added the JSON answer. It becomes the schema of each event.
                let item = &operation["responses"]["200"]["content"]["application/json"];
                json!({"description": STREAMED, "content": {EVENT_STREAM: item}})
            }
            Content::Media("application/octet-stream") => json!({"description": description, "content": bytes}),
            Content::Media(media) => json!({"description": description, "content": {media: {}}}),
        };
    }
    operation
}

fn parameters(endpoint: &Endpoint, used: &mut Vec<Definition>) -> Vec<Value> {
    let parameter = |name: &str, place, required, mut schema| {
        values::refine(name, &mut schema);
        json!({"name": name, "in": place, "required": required, "schema": schema})
    };
    let mut parameters = Vec::new();
    for name in endpoint.path_parameters() {
        let kind = if matches!(name, "partition" | "attempt_index") { "integer" } else { "string" };
        parameters.push(parameter(name, "path", true, json!({"type": kind})));
    }

    // The fields of the query type that are not in the path are query parameters. A lane is listed under both names.
    let query = json!(endpoint.query.map(|query| query.0(used).1));
    let fields = query["properties"].as_object().into_iter().flatten();
    for (name, schema) in fields.filter(|(name, _)| endpoint.path_parameters().all(|taken| taken != *name)) {
        let required = query["required"].as_array().is_some_and(|names| names.contains(&json!(name)));
        let names = if requests::LANE.contains(&name.as_str()) { &requests::LANE[..] } else { &[name.as_str()] };
        parameters.extend(names.iter().map(|name| parameter(name, "query", required, schema.clone())));
    }
    parameters
}

fn content(shape: Shape, used: &mut Vec<Definition>) -> Value {
    let definition = shape.0(used);
    let schema = reference(&definition.0);
    used.push(definition);
    json!({"application/json": {"schema": schema}})
}

fn reference(name: &str) -> Value {
    json!({"$ref": format!("{SCHEMAS}{name}")})
}

/// Returns the name to which a schema refers.
fn referenced(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.strip_prefix(SCHEMAS)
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
    fn a_route_names_its_scopes() {
        let described = |name| {
            let row = leasehold_operations::named(name);
            let operation = operation(&Endpoint::of(row), &mut Vec::new());
            (operation["x-scopes"].clone(), operation["description"].as_str().unwrap().to_owned())
        };
        assert_eq!(described("ping"), (json!(["any"]), "Any API key may call it.".to_owned()));
        assert_eq!(described("cancel").0, json!(["submit", "work"]));
        assert_eq!(described("poll_tasks").1, "Needs the scope `work`, and also `payloads`.");
        assert!(described("hold_execution").1.ends_with("is refused. Needs the scope `operate`."));
    }

    #[test]
    fn a_route_says_if_it_rejects_a_namespace_scoped_key() {
        let described =
            |endpoint: Endpoint| operation(&endpoint, &mut Vec::new())["description"].as_str().unwrap().to_owned();
        let of_row = |name| described(Endpoint::of(leasehold_operations::named(name)));
        let sentence = "A namespace-scoped API key cannot call it.";

        assert!(of_row("list_executions").ends_with(sentence));
        assert!(described(Endpoint::new("stats", "metrics", "GET", "/metrics")).ends_with(sentence));
        assert!(of_row("list_flows").ends_with("A namespace-scoped API key cannot set `partition`."));
        assert!(!of_row("create_execution").contains("namespace-scoped"));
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
