"""openapi.py OUT ROOT - see generate.sh. The notation stands in api/shapes.json."""
import json
import os
import re
import sys

from generate import read, route_rows, table_rows, warning_rows
from settings import add_settings

BASIC = {"int": {"type": "integer"}, "text": {"type": "string"}, "bool": {"type": "boolean"}, "time": {"type": "string", "format": "date-time"},
         "object": {}}
PARAMETERS = {"g": "Group name", "identity": "Member identity, as shown in the member list", "node": "Key server node ID",
              "member": "Member address", "n": "Revision or operation number", "token": "Token name", "check": "Path check ID"}
TAGS = (("/v1/branches", "groups"), ("/v1/network", "groups"), ("/v1/paths", "groups"),
        ("/v1/groups", "groups"), ("/v1/members", "groups"), ("/v1/overview", "groups"), ("/v1/cluster", "cluster"), ("/v1/policy", "policy"),
        ("/v1/tokens", "access"), ("/v1/audit", "access"), ("/v1/user", "access"), ("/v1/", "server"), ("/", "server"))


def nullable(schema):
    if "$ref" in schema or "enum" in schema:
        return {"oneOf": [schema, {"type": "null"}]}
    if not schema:
        return schema
    return {**schema, "type": [schema["type"], "null"]}


def schema_of(shape):
    if isinstance(shape, list):
        return {"type": "array", "items": schema_of(shape[0])}
    if isinstance(shape, str):
        if shape.endswith("?"):
            return nullable(schema_of(shape[:-1]))
        if shape == "@warning":
            return {"type": "string", "enum": [code for _, code, _ in warning_rows(sys.argv[2])]}
        if shape.startswith("="):
            return {"type": "string", "enum": shape[1:].split(",")}
        if "|" in shape:
            return {"anyOf": [schema_of(one) for one in shape.split("|")]}
        return BASIC[shape] if shape in BASIC else {"$ref": "#/components/schemas/" + shape}
    if list(shape) == ["?"]:
        return nullable(schema_of(shape["?"]))
    out = {"type": "object"}
    fields = {name: value for name, value in shape.items() if name != "*"}
    if fields:
        out["properties"] = {name.rstrip("?"): schema_of(value) for name, value in fields.items()}
    needed = [name for name in fields if not name.endswith("?")]
    if needed:
        out["required"] = needed
    if "*" in shape and shape["*"] != "object":
        out["additionalProperties"] = schema_of(shape["*"])
    return out


def parameters(path, query):
    out = [{"name": name, "in": "path", "required": True, "description": PARAMETERS[name], "schema": {"type": "string"}}
           for name in re.findall(r"{(\w+)}", path)]
    return out + [{"name": name, "in": "query", "schema": schema_of(shape)} for name, shape in (query or {}).items()]


def headers_of(method, path, flags):
    """What a change may say in headers: that it may come again, and what it was made for."""
    out = []
    if method == "GET":
        out.append({"name": "If-None-Match", "in": "header", "description": "ETag of a cached response",
                    "schema": {"type": "string"}})
    else:
        out.append({"name": "Idempotency-Key", "in": "header", "description": "Random value; retries with the same key run only once",
                    "schema": {"type": "string", "minLength": 1, "maxLength": 255}})
    if "ROUTE_VERSIONED" in flags:
        out.append({"name": "If-Match", "in": "header", "schema": {"type": "string"},
                    "description": "The %s that the request is based on, in quotes, or *" % (
                        "policy's revision" if path.startswith("/v1/policy") else "branch's ETag" if "branch" in path else "group's seq")})
    if method == "PUT" and "branch" in path:
        out.append({"name": "If-None-Match", "in": "header", "description": "Only create the branch", "schema": schema_of("=*")})
    return out


def operation(name, method, path, summary, role, flags, shape):
    content = {"application/json": {"schema": schema_of(shape["answer"])}} if "answer" in shape else {}
    if "text" in shape:
        content[shape["text"]] = {"schema": {"type": "string"}}
    out = {
        "operationId": name, "summary": summary.split(":")[0].split(";")[0],
        "description": "%s. Role: %s." % (summary, role.lower().replace("_", "-")),
        "tags": [next(tag for start, tag in TAGS if path.startswith(start))],
        "parameters": parameters(path, shape.get("query")) + headers_of(method, path, flags),
        "responses": {"2XX": {"description": "Success", "content": content}, "default": {"$ref": "#/components/responses/problem"}},
    }
    if method == "GET":
        out["responses"]["304"] = {"description": "Not modified"}
    elif method != "DELETE":
        types = ["application/json"] + ["application/merge-patch+json"] * (method == "PATCH")
        out["requestBody"] = {"content": {media: {"schema": schema_of(shape.get("body", {}))} for media in types}}
    if path == "/readyz" or path == "/livez":
        out["responses"]["503"] = {"$ref": "#/components/responses/problem"}
    if role == "ANYONE":
        out["security"] = []
    return out


def document(root):
    shapes = json.loads(read(root, "api/shapes.json"))
    statuses = sorted({status for _, status, _, _ in table_rows(root, "api/http/problem.def", "PROBLEM", "wwtt")})
    paths = {}
    lacks = [row[0] for row in route_rows(root) if row[0] not in shapes["routes"]]
    if lacks:
        sys.exit("api/shapes.json: routes.def has %s, but no response schema is defined" % ", ".join(lacks))
    for name, method, path, _, summary, role, flags in route_rows(root):
        paths.setdefault(path, {})[method.lower()] = operation(name, method, path, summary, role, flags, shapes["routes"][name])
    return {
        "openapi": "3.1.0",
        "info": {"title": "Quorate", "version": "1", "description": "Key server REST API. See docs/reference/api.md for conventions.",
                 "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"}, "contact": {"name": "Quorate"}},
        "servers": [{"url": "/", "description": "This key server"}],
        "security": [{}, {"token": []}],
        "tags": [{"name": tag, "description": text} for tag, text in (
            ("groups", "Groups, their members and keys"), ("cluster", "Cluster membership and status"), ("policy", "The policy and its history"),
            ("access", "API tokens and audit records"), ("server", "This key server"))],
        "paths": paths,
        "components": {
            "schemas": add_settings(root, {name: schema_of(shape) for name, shape in shapes["shapes"].items()}),
            "responses": {"problem": {"description": "Error (RFC 9457): " + ", ".join(statuses),
                                      "content": {"application/problem+json": {"schema": {"$ref": "#/components/schemas/problem"}}}}},
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer",
                                          "description": "Required on non-loopback addresses; create one with ksctl token create"}},
        },
    }


def main():
    out, root = sys.argv[1:3]
    there = os.path.exists(os.path.join(root, "api/shapes.json"))
    with open(os.path.join(out, "openapi.json"), "w", encoding="utf-8") as file:
        json.dump(document(root) if there else {}, file, indent=1)
        file.write("\n")


main()
