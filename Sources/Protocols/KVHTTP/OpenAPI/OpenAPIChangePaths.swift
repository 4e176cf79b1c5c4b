/// The routes of the change stream.
let openAPIChangePaths = #"""
    "/v1/changes": {
      "get": {
        "operationId": "streamChanges",
        "tags": ["changes"],
        "summary": "Streams changes as server-sent events, until the client disconnects",
        "parameters": [
          \#(changeParameters),
          {"name": "Last-Event-ID", "in": "header", "schema": {"type": "string"}, "description": "A position that overrides from"}
        ],
        "responses": {
          "200": {
            "description": "The events change (Change), progress (a ChangePage without events), compacted and failure (Error)",
            "content": {"text/event-stream": {"schema": {"type": "string"}}}
          },
          "400": {"$ref": "#/components/responses/Error"},
          "409": {"$ref": "#/components/responses/Error"},
          "413": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/v1/changes/page": {
      "get": {
        "operationId": "pollChanges",
        "tags": ["changes"],
        "summary": "Reads a page of changes, and can wait for the first",
        "parameters": [
          \#(changeParameters),
          {"name": "limit", "in": "query", "schema": {"type": "integer", "minimum": 1, "maximum": 10000}},
          {"name": "wait", "in": "query", "schema": \#(durationSchema), "description": "How long to wait for an event, at most 1m"}
        ],
        "responses": {
          "410": {"$ref": "#/components/responses/Error"},
          \#(openAPIResponses(200, "The changes, and the position after them", schema: "ChangePage"))
        }
      }
    },
    "/admin/v1/changes": {
      "get": {
        "operationId": "changeStatus",
        "tags": ["administration"],
        "summary": "Shows the retention of the change stream, and how much history there is",
        "responses": {\#(openAPIResponses(200, "The status", schema: "ChangeStatus"))}
      },
      "put": {
        "operationId": "keepChanges",
        "tags": ["administration"],
        "summary": "Turns the change stream on, or sets its retention",
        "parameters": [
          {"name": "time", "in": "query", "schema": \#(durationSchema), "description": "The default is 1h"},
          {"name": "bytes", "in": "query", "schema": {"type": "integer", "minimum": 1, "default": 1073741824}}
        ],
        "responses": {\#(openAPIResponses(200, "The new status", schema: "ChangeStatus"))}
      },
      "delete": {
        "operationId": "stopChanges",
        "tags": ["administration"],
        "summary": "Turns the change stream off, and drops its history",
        "responses": {\#(openAPIResponses(200, "The new status", schema: "ChangeStatus"))}
      }
    }
    """#

/// The schemas of the answers of these routes.
let openAPIChangeSchemas = #"""
    "Change": {
      "type": "object",
      "required": ["kind", "key", "type", "revision", "shard", "time"],
      "properties": {
        "kind": {"type": "string", "description": "set for any write to the value, expire, persist, del, expired or flush"},
        "key": {"type": "string"},
        "keyUtf8": {"type": "string"},
        "type": {"enum": ["string", "hash", "list", "set", "zset", "stream", null], "description": "Null if the key is gone"},
        "value": {"type": "string", "description": "Only for a string that has not changed again"},
        "valueUtf8": {"type": "string"},
        "superseded": {"type": "boolean", "description": "The key has changed again, so a later event follows"},
        "revision": {"type": "string"},
        "shard": {"type": "integer"},
        "time": {"type": "integer"},
        "expiresAt": {"type": "integer"},
        "database": {"type": "integer"},
        "slots": {"type": "array", "items": {"type": "integer"}, "description": "The first and the last slot of a flush"}
      }
    },
    "ChangePage": {
      "type": "object",
      "required": ["position", "hasMore"],
      "properties": {
        "events": {"type": "array", "items": {"$ref": "#/components/schemas/Change"}},
        "position": {"type": "string"},
        "hasMore": {"type": "boolean"}
      }
    },
    "ChangeStatus": {
      "type": "object",
      "required": ["enabled", "retention", "keptBytes", "oldestTime", "oldest", "newest", "watches"],
      "properties": {
        "enabled": {"type": "boolean"},
        "retention": {"type": ["object", "null"], "properties": {"milliseconds": {"type": "integer"}, "bytes": {"type": "integer"}}},
        "keptBytes": {"type": "integer"},
        "oldestTime": {"type": ["integer", "null"]},
        "oldest": {"type": ["string", "null"]},
        "newest": {"type": ["string", "null"]},
        "watches": {"type": "integer", "description": "The consumers that are waiting at this node"}
      }
    }
    """#

private let durationSchema = #"{"type": "string", "pattern": "^[1-9][0-9]{0,5}(ms|s|m|h|d)$"}"#

private let changeParameters = #"""
    {"name": "prefix", "in": "query", "schema": {"type": "string"}},
    {"name": "key", "in": "query", "schema": {"type": "string", "minLength": 1}},
    {"name": "from", "in": "query", "schema": {"type": "string", "default": "now"}, "description": "A position, now or oldest"},
    {"name": "keys_only", "in": "query", "schema": {"type": "boolean"}},
    {"name": "database", "in": "query", "schema": {"type": "string", "pattern": "^([0-9]|1[0-5]|all)$", "default": "0"}}
    """#
