"""Writes the table of `Client.call` from the OpenAPI document: python tests/operations.py"""

import json
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
TABLE = ROOT / "sdks/python/src/leasehold/operations.json"


def properties(schemas, schema):
    """Returns the members of an object, or of the items of a list."""
    if "$ref" in schema:
        return properties(schemas, schemas[schema["$ref"].rpartition("/")[2]])
    found = dict(schema.get("properties", {}))
    for part in filter(None, [*schema.get("allOf", []), *schema.get("oneOf", []), schema.get("items")]):
        found |= properties(schemas, part)
    return found


def namespace_marks(schemas, operation):
    """Returns `@` if the operation takes a namespace, or `@member` if a member of its body does."""
    content = operation.get("requestBody", {}).get("content", {})
    body = properties(schemas, content.get("application/json", {}).get("schema", {}))
    if "namespace" in body or any(p["name"] == "namespace" for p in operation.get("parameters", [])):
        return ["@"]
    return [f"@{name}" for name, member in body.items() if "namespace" in properties(schemas, member)]


def table():
    rows = {}
    document = json.loads((ROOT / "docs/openapi.json").read_bytes())
    for path, methods in document["paths"].items():
        for method, operation in methods.items():
            query = [p["name"] for p in operation.get("parameters", []) if p["in"] == "query" and method != "get"]
            marks = namespace_marks(document["components"]["schemas"], operation)
            rows[operation["operationId"]] = " ".join([method.upper(), path, *query, *marks])
    return json.dumps(rows, indent=0, sort_keys=True) + "\n"


if __name__ == "__main__":
    TABLE.write_text(table())
