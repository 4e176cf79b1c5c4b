/// The routes that the console adds.
let openAPIConsolePaths = #"""
    "/v1/overview": {
      "get": {
        "operationId": "overview",
        "tags": ["node"],
        "summary": "Describes all nodes, their counters and the layout of the cluster; any node answers",
        "parameters": [
          {"name": "layout", "in": "query", "schema": {"type": "string"}, "description": "A layoutTag. If it is still current, the layout is left out"}
        ],
        "responses": {\#(openAPIResponses(200, "The cluster as this node sees it", schema: "Overview"))}
      }
    },
    "/v1/commands": {
      "post": {
        "operationId": "runCommands",
        "tags": ["keys"],
        "summary": "Runs Redis commands in order, as one short connection would",
        "requestBody": {
          "required": true,
          "content": {
            "application/json": {
              "schema": {
                "type": "object",
                "required": ["commands"],
                "additionalProperties": false,
                "properties": {
                  "commands": {
                    "type": "array",
                    "minItems": 1,
                    "maxItems": 1000,
                    "items": {"type": "array", "minItems": 1, "items": {"$ref": "#/components/schemas/Word"}}
                  },
                  "database": {"type": ["integer", "string"], "minimum": 0, "maximum": 15},
                  "watch": {"$ref": "#/components/schemas/WatchedKeys"}
                }
              },
              "example": {"commands": [["SET", "greeting", "hello"], ["GET", "greeting"]]}
            }
          }
        },
        "responses": {\#(openAPIResponses(200, "One reply for each command, which may be an error", schema: "CommandResults"))}
      }
    }
    """#

/// The schemas of these routes.
let openAPIConsoleSchemas = #"""
    "Word": {
      "description": "Text, or any bytes in base64",
      "oneOf": [
        {"type": "string"},
        {"type": "object", "required": ["base64"], "additionalProperties": false, "properties": {"base64": {"type": "string"}}}
      ]
    },
    "WatchedKeys": {
      "type": "array",
      "description": "Keys and the versions that WATCH saw. In a request, EXEC runs only if the keys still have these versions",
      "items": {
        "type": "object",
        "required": ["key", "version"],
        "additionalProperties": false,
        "properties": {"key": {"$ref": "#/components/schemas/Word"}, "version": {"type": "string", "pattern": "^[0-9]+$"}}
      }
    },
    "CommandResults": {
      "type": "object",
      "required": ["replies", "watch"],
      "properties": {
        "replies": {
          "type": "array",
          "items": {"description": "A string, a boolean, null, an array of replies, or an object with one of base64, status, error, number and map"}
        },
        "watch": {"$ref": "#/components/schemas/WatchedKeys"}
      }
    },
    "Overview": {
      "type": "object",
      "required": ["node", "clusterName", "user", "administrator", "latencyBoundsUs", "nodes", "layoutTag"],
      "properties": {
        "node": {"type": "string"},
        "clusterName": {"type": "string"},
        "user": {"type": "string"},
        "administrator": {"type": "boolean"},
        "latencyBoundsUs": {"type": "array", "items": {"type": "integer"}},
        "nodes": {
          "type": "array",
          "items": {
            "type": "object",
            "required": ["id", "contact", "zone", "http", "change", "leads"],
            "properties": {
              "id": {"type": "string"},
              "contact": {"enum": ["up", "silent", "down"]},
              "zone": {"type": "string"},
              "http": {"type": "string"},
              "change": {"enum": ["", "awaited", "leaving", "draining"]},
              "leads": \#(ids),
              "pulse": {"$ref": "#/components/schemas/Pulse"}
            }
          }
        },
        "layoutTag": {"type": "string"},
        "layout": {
          "type": "object",
          "properties": {
            "groups": {
              "type": "array",
              "items": {
                "type": "object",
                "properties": {"id": {"type": "string"}, "nodes": \#(ids), "voters": \#(ids), "arriving": \#(ids), "leaving": \#(ids)}
              }
            },
            "owners": {"type": "array", "items": {"type": "string"}, "description": "The group of each shard"},
            "moves": {
              "type": "array",
              "items": {"type": "object", "properties": {"shard": {"type": "string"}, "from": {"type": "string"}, "to": {"type": "string"}}}
            }
          }
        }
      }
    },
    "Pulse": {
      "type": "object",
      "description": "The state of one node. Counters run from the start of its process",
      "properties": {
        "version": {"type": "string"},
        "ready": {"type": "boolean"},
        "uptimeMs": {"type": "integer"},
        "processorUs": {"type": "integer"},
        "residentBytes": {"type": "integer"},
        "requests": {"type": "integer", "description": "The operations of this node's own clients"},
        "failures": {"type": "integer"},
        "latency": {"type": "array", "items": {"type": "integer"}, "description": "The operations up to each of latencyBoundsUs, and above the last"},
        "dataBytes": {"type": "integer"},
        "diskFreeBytes": {"type": "integer"},
        "diskSizeBytes": {"type": "integer"},
        "alarms": {"type": "array", "items": {"type": "object", "properties": {"name": {"type": "string"}, "text": {"type": "string"}}}},
        "snapshots": {"type": "array", "items": {"type": "object"}, "description": "The snapshots that the node sends, as in /status"},
        "slowRequests": {
          "type": "array",
          "description": "Empty unless the user is an administrator",
          "items": {
            "type": "object",
            "properties": {
              "finishedAtMs": {"type": "integer"},
              "operation": {"type": "string"},
              "key": {"type": "string"},
              "user": {"type": "string", "description": "Empty if unknown"},
              "totalUs": {"type": "integer"},
              "stage": {"type": "string", "description": "The stage that took longest; empty if unknown"}
            }
          }
        }
      }
    }
    """#

private let ids = #"{"type": "array", "items": {"type": "string"}}"#
