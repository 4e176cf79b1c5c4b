/// The routes of hashes, lists, sets and sorted sets.
let openAPICollectionPaths = #"""
    "/v1/collections/{key}": {
      "parameters": [{"$ref": "#/components/parameters/key"}],
      "get": {
        "operationId": "readCollection",
        "tags": ["collections"],
        "summary": "Reads a page of a collection, one element, or a range",
        "parameters": [\#(readParameters)],
        \#(readResponses)
      },
      "put": {
        "operationId": "replaceCollection",
        "tags": ["collections"],
        "summary": "Creates a collection from its elements, replacing any value",
        "parameters": [{"$ref": "#/components/parameters/ttl"}, \#(writeParameters)],
        "requestBody": {
          "required": true,
          "content": {
            "application/json": {
              "schema": {"$ref": "#/components/schemas/CollectionValue"},
              "example": {"type": "hash", "elements": [{"memberUtf8": "name", "valueUtf8": "Ada"}]}
            }
          }
        },
        "responses": {
          "200": \#(result("Written")),
          "201": \#(result("Written; the key did not exist before")),
          \#(errors(307, 400, 408, 409, 411, 412, 413, 429, 503, 504, 507))
        }
      },
      "post": {
        "operationId": "changeCollection",
        "tags": ["collections"],
        "summary": "Adds, removes or pops elements, or increments a field or a score",
        "parameters": [\#(writeParameters)],
        "requestBody": {
          "required": true,
          "content": {
            "application/json": {
              "schema": {"$ref": "#/components/schemas/CollectionChange"},
              "examples": {
                "add": {"value": {"op": "add", "type": "zset", "elements": [{"memberUtf8": "ada", "score": 2.5}]}},
                "remove": {"value": {"op": "remove", "type": "set", "elements": [{"memberUtf8": "red"}]}},
                "pop": {"value": {"op": "pop", "type": "list", "end": "last", "count": 2}},
                "increment": {"value": {"op": "increment", "type": "hash", "memberUtf8": "visits", "by": 5}}
              }
            }
          }
        },
        "responses": {
          "200": \#(result("The operation was applied")),
          \#(errors(307, 400, 408, 409, 411, 412, 413, 429, 503, 504, 507))
        }
      },
      "delete": {
        "operationId": "deleteCollection",
        "tags": ["collections"],
        "summary": "Removes a key of any type, like DELETE /v1/kv/{key}",
        "parameters": [
          {"name": "must_exist", "in": "query", "schema": {"type": "boolean"}},
          {"$ref": "#/components/parameters/ifMatch"},
          \#(retryParameters)
        ],
        "responses": {
          "204": {"description": "Removed, or the key did not exist"},
          \#(errors(307, 400, 404, 409, 412, 429, 503, 504, 507))
        }
      }
    },
    "/v1/collections": {
      "get": {
        "operationId": "readCollectionByQuery",
        "tags": ["collections"],
        "summary": "Reads like GET /v1/collections/{key}, for keys that a URL's path cannot hold",
        "parameters": [
          {"name": "key", "in": "query", "required": true, "schema": {"type": "string"}},
          \#(readParameters)
        ],
        \#(readResponses)
      }
    }
    """#

private let readParameters = #"""
    \#(parameter("cursor", #"{"type": "string", "pattern": "^[+-]?[0-9]+$"}"#, "The cursor of the previous page")),
    \#(parameter("limit", elementCount, "The approximate size of a page (default 100), or the most members of a range by score")),
    \#(parameter("type", ##"{"$ref": "#/components/schemas/CollectionType"}"##, "Required with member, start, stop, min and max")),
    \#(parameter("member", #"{"type": "string"}"#, "Read only this field or member")),
    \#(parameter("start", index, "The first index in a list or zset; -1 is the last element")),
    \#(parameter("stop", index, "The last index, inclusive")),
    \#(parameter("min", #"{"type": "string"}"#, "The lowest score; ( before it excludes that score")),
    \#(parameter("max", #"{"type": "string"}"#, "The highest score; ( before it excludes that score")),
    \#(parameter("offset", #"{"type": "integer", "format": "int64", "minimum": 0}"#, "Skip this many members of a range by score")),
    \#(parameter("reverse", #"{"type": "boolean"}"#, "Read a range of a zset from the highest score")),
    {"$ref": "#/components/parameters/consistency"},
    {"$ref": "#/components/parameters/redirect"},
    {"name": "If-Match", "in": "header", "schema": {"type": "string"}},
    {"name": "If-None-Match", "in": "header", "schema": {"type": "string"}}
    """#

private let readResponses = #"""
    "responses": {
      "200": \#(result("The elements")),
      "304": {"description": "The key's version matches If-None-Match"},
      \#(errors(307, 400, 404, 409, 412, 413, 429, 503, 504))
    }
    """#

private let writeParameters = #"""
    {"$ref": "#/components/parameters/ifMatch"},
    {"$ref": "#/components/parameters/ifNoneMatch"},
    \#(retryParameters)
    """#

private let retryParameters = #"""
    {"$ref": "#/components/parameters/kvSession"},
    {"$ref": "#/components/parameters/kvSequence"},
    {"$ref": "#/components/parameters/idempotencyKey"},
    {"$ref": "#/components/parameters/redirect"}
    """#

private let index = #"{"type": "integer", "format": "int64"}"#
private let elementCount = #"{"type": "integer", "minimum": 1, "maximum": \#(CollectionOperation.elementsMax)}"#

private func parameter(_ name: String, _ schema: String, _ description: String) -> String {
    #"{"name": "\#(name)", "in": "query", "schema": \#(schema), "description": "\#(description)"}"#
}

private func result(_ description: String) -> String {
    #"""
    {
      "description": "\#(description)",
      "content": {"application/json": {"schema": {"$ref": "#/components/schemas/CollectionResult"}}},
      "headers": {"ETag": {"description": "The key's version in quotes, if the key exists", "schema": {"type": "string"}}}
    }
    """#
}

private func errors(_ statuses: Int...) -> String {
    statuses.map { ##""\##($0)": {"$ref": "#/components/responses/Error"}"## }.joined(separator: ",\n")
}
