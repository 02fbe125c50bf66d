"""Writes the table of `Client.call` from the OpenAPI document: python tests/operations.py"""

import json
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
TABLE = ROOT / "sdks/python/src/leasehold/operations.json"


def table():
    rows = {}
    for path, methods in json.loads((ROOT / "docs/openapi.json").read_bytes())["paths"].items():
        for method, operation in methods.items():
            query = [p["name"] for p in operation.get("parameters", []) if p["in"] == "query" and method != "get"]
            rows[operation["operationId"]] = " ".join([method.upper(), path, *query])
    return json.dumps(rows, indent=0, sort_keys=True) + "\n"


if __name__ == "__main__":
    TABLE.write_text(table())
