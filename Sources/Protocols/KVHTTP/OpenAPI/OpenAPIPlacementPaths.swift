/// The routes that show and change which nodes hold which groups.
let openAPIPlacementPaths = #"""
    "/admin/v1/placement": {
      "get": {
        "operationId": "placement",
        "tags": ["administration"],
        "summary": "Shows the nodes of each group, and the goals and steps of the placement driver",
        "responses": {\#(openAPIResponses(200, "The current placement", schema: "Placement"))}
      },
      "post": {
        "operationId": "changePlacement",
        "tags": ["administration"],
        "summary": "Records an order about placement",
        "requestBody": {
          "required": true,
          "content": {
            "application/json": {
              "schema": {"oneOf": [\#(PlacementOrder.allCases.map(bodySchema).joined(separator: ",\n"))]}
            }
          }
        },
        "responses": {\#(openAPIResponses(202, "The consequences of the order. A dry run records nothing", schema: "PlacementPlan"))}
      }
    },
    "/admin/v1/placement/plan": {
      "get": {
        "operationId": "placementPlan",
        "tags": ["administration"],
        "summary": "Lists all steps until the placement driver is at rest",
        "responses": {\#(openAPIResponses(200, "The plan", schema: "PlacementPlan"))}
      }
    }
    """#

/// The schemas of the answers of these routes.
let openAPIPlacementSchemas = #"""
    "Placement": {
      "type": "object",
      "required": ["enabled", "paused", "atRest", "replicas", "driver", "controllers", "nodes", "groups", "goals", "steps", "waiting"],
      "properties": {
        "enabled": {"type": "boolean"},
        "paused": {"type": "boolean"},
        "atRest": {"type": "boolean", "description": "No step is under way or due. Goals may still be blocked"},
        "replicas": {"type": "integer", "description": "The desired number of replicas of each group"},
        "driver": {"type": ["string", "null"], "description": "The leader of group 0. If null, the answer may be outdated"},
        "controllers": {"type": "array", "items": {"type": "string"}, "description": "The nodes that vote in group 0"},
        "nodes": {
          "type": "array",
          "items": {
            "type": "object",
            "properties": {
              "id": {"type": "string"},
              "zone": {"type": "string"},
              "reachable": {"type": "boolean"},
              "draining": {"type": "boolean"},
              "bytes": {"type": "integer", "description": "The size of the node's replicas"},
              "usedBytes": {"type": "integer", "description": "The part of capacityBytes that is in use"},
              "capacityBytes": {"type": "integer", "description": "0 if unknown"},
              "replicas": {"type": "integer"},
              "leaders": {"type": "integer"}
            }
          }
        },
        "groups": {
          "type": "array",
          "description": "All groups except group 0",
          "items": {
            "type": "object",
            "properties": {
              "id": {"type": "string"},
              "leader": {"type": ["string", "null"]},
              "nodes": {"type": "array", "items": {"type": "string"}},
              "shards": {"type": "array", "items": {"type": "string"}},
              "bytes": {"type": "integer", "description": "The size of one replica"},
              "pinned": {"type": "boolean"}
            }
          }
        },
        "goals": {
          "type": "array",
          "description": "The most important goal comes first",
          "items": {
            "type": "object",
            "properties": {"goal": {"type": "string"}, "met": {"type": "boolean"}, "text": {"type": "string"}}
          }
        },
        "steps": {"type": "array", "items": {"$ref": "#/components/schemas/PlacementStep"}},
        "waiting": {
          "type": "array",
          "description": "The reasons for steps that are not taken. A blocked goal needs an operator",
          "items": {
            "type": "object",
            "properties": {"goal": {"type": "string"}, "blocked": {"type": "boolean"}, "text": {"type": "string"}}
          }
        }
      }
    },
    "PlacementStep": {
      "type": "object",
      "properties": {
        "kind": {"type": "string"},
        "goal": {"type": ["string", "null"]},
        "group": {"type": "string"},
        "from": {"type": ["string", "null"]},
        "to": {"type": ["string", "null"]},
        "bytes": {"type": "integer"},
        "arrivedBytes": {"type": "integer"},
        "text": {"type": "string"}
      }
    },
    "PlacementPlan": {
      "type": "object",
      "required": ["changed", "group", "steps", "bytes", "lossesSurvivedBefore", "lossesSurvivedAfter", "notes", "result"],
      "properties": {
        "changed": {"type": "boolean", "description": "The order changed something, or would do so without dryRun"},
        "group": {"type": ["string", "null"], "description": "The new group of addGroup"},
        "steps": {"type": "array", "items": {"$ref": "#/components/schemas/PlacementStep"}},
        "bytes": {"type": "integer", "description": "The bytes that all steps send"},
        "lossesSurvivedBefore": {"type": "integer", "description": "How many lost nodes every group survives now"},
        "lossesSurvivedAfter": {"type": "integer"},
        "notes": {"type": "array", "items": {"type": "string"}},
        "result": {"$ref": "#/components/schemas/Placement"}
      }
    }
    """#

/// One successful response with a schema, and the usual errors.
func openAPIResponses(_ status: Int, _ description: String, schema: String) -> String {
    let content = ##"{"application/json": {"schema": {"$ref": "#/components/schemas/\##(schema)"}}}"##
    let errors = [400, 404, 409, 413, 429, 500, 503, 504].map {
        ##", "\##($0)": {"$ref": "#/components/responses/Error"}"##
    }
    return #""\#(status)": {"description": "\#(description)", "content": \#(content)}"# + errors.joined()
}

private func bodySchema(_ order: PlacementOrder) -> String {
    let required = order.fields.filter { $0 != .replicas }.map { #", "\#($0.rawValue)""# }
    let properties = order.fields.map { field in
        let schema =
            switch field {
            case .replicas: #"{"enum": [3, 5, "3", "5"]}"#
            case .group, .like: ##"{"$ref": "#/components/schemas/Number"}"##
            default: ##"{"$ref": "#/components/schemas/NodeID"}"##
            }
        return #", "\#(field.rawValue)": \#(schema)"#
    }
    return """
        {"type": "object", "additionalProperties": false, "required": ["change"\(required.joined())], "properties": {
          "change": {"const": "\(order.rawValue)"}, "dryRun": {"enum": [true, false, "true", "false"]}\(properties.joined())}}
        """
}
