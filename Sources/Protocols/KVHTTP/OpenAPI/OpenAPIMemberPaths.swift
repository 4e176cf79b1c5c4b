/// The routes that change who belongs to the cluster and who leads.
let openAPIMemberPaths = #"""
    "/admin/v1/members": {
      "get": {
        "operationId": "members",
        "tags": ["administration"],
        "summary": "Lists the cluster's members, as this node sees them",
        "responses": {
          "200": {
            "description": "The members",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Members"}}}
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "409": {"$ref": "#/components/responses/Error"},
          "413": {"$ref": "#/components/responses/Error"},
          "429": {"$ref": "#/components/responses/Error"},
          "500": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"},
          "504": {"$ref": "#/components/responses/Error"}
        }
      },
      "post": {
        "operationId": "addMember",
        "tags": ["administration"],
        "summary": "Adds a node",
        "requestBody": {
          "required": true,
          "content": {
            "application/json": {
              "schema": {
                "type": "object",
                "additionalProperties": false,
                "required": ["id", "peer"],
                "properties": {
                  "id": {"$ref": "#/components/schemas/NodeID"},
                  "peer": {"type": "string", "minLength": 1, "description": "host:port"},
                  "role": {"type": "string", "enum": ["voter", "learner"], "default": "voter"}
                }
              }
            }
          }
        },
        "responses": {
          "202": {
            "description": "The change was recorded; GET shows its progress. If `changed` is false, nothing needed to change",
            "content": {"application/json": {"schema": {"type": "object"}}}
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "409": {"$ref": "#/components/responses/Error"},
          "413": {"$ref": "#/components/responses/Error"},
          "429": {"$ref": "#/components/responses/Error"},
          "500": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"},
          "504": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/members/{id}": {
      "parameters": [
        {"name": "id", "in": "path", "required": true, "schema": {"$ref": "#/components/schemas/NodeID"}}
      ],
      "delete": {
        "operationId": "removeMember",
        "tags": ["administration"],
        "summary": "Removes a node",
        "responses": {
          "202": {
            "description": "The change was recorded; GET shows its progress. If `changed` is false, nothing needed to change",
            "content": {"application/json": {"schema": {"type": "object"}}}
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "409": {"$ref": "#/components/responses/Error"},
          "413": {"$ref": "#/components/responses/Error"},
          "429": {"$ref": "#/components/responses/Error"},
          "500": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"},
          "504": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/members/{id}/promote": {
      "parameters": [
        {"name": "id", "in": "path", "required": true, "schema": {"$ref": "#/components/schemas/NodeID"}}
      ],
      "post": {
        "operationId": "promoteMember",
        "tags": ["administration"],
        "summary": "Promotes a learner to a voter",
        "responses": {
          "202": {
            "description": "The change was recorded; GET shows its progress. If `changed` is false, nothing needed to change",
            "content": {"application/json": {"schema": {"type": "object"}}}
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "409": {"$ref": "#/components/responses/Error"},
          "413": {"$ref": "#/components/responses/Error"},
          "429": {"$ref": "#/components/responses/Error"},
          "500": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"},
          "504": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/members/{id}/replace": {
      "parameters": [
        {"name": "id", "in": "path", "required": true, "schema": {"$ref": "#/components/schemas/NodeID"}}
      ],
      "post": {
        "operationId": "replaceMember",
        "tags": ["administration"],
        "summary": "Replaces a node",
        "requestBody": {
          "required": true,
          "content": {
            "application/json": {
              "schema": {
                "type": "object",
                "additionalProperties": false,
                "required": ["by", "peer"],
                "properties": {
                  "by": {"$ref": "#/components/schemas/NodeID"},
                  "peer": {"type": "string", "minLength": 1, "description": "host:port"},
                  "force": {"type": "boolean", "description": "When replacing a node with itself, treat its data as lost even if no new host has asked to join under its id"}
                }
              }
            }
          }
        },
        "responses": {
          "202": {
            "description": "The change was recorded; GET shows its progress. If `changed` is false, nothing needed to change",
            "content": {"application/json": {"schema": {"type": "object"}}}
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "409": {"$ref": "#/components/responses/Error"},
          "413": {"$ref": "#/components/responses/Error"},
          "429": {"$ref": "#/components/responses/Error"},
          "500": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"},
          "504": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/shards": {
      "get": {
        "operationId": "shards",
        "tags": ["administration"],
        "summary": "Lists the shards and the groups that own them, as this node sees them",
        "responses": {
          "200": {
            "description": "The shards",
            "content": {
              "application/json": {
                "schema": {
                  "type": "object",
                  "required": ["leader", "groups", "shards"],
                  "properties": {
                    "leader": {"type": ["string", "null"]},
                    "groups": {"type": "array", "items": {"type": "string"}},
                    "nextGroup": {"type": "string", "description": "The number that the next group gets"},
                    "shards": {
                      "type": "array",
                      "items": {
                        "type": "object",
                        "required": ["shard", "firstSlot", "lastSlot", "group", "epoch", "movingTo"],
                        "properties": {
                          "shard": {"type": "string"},
                          "firstSlot": {"type": "integer"},
                          "lastSlot": {"type": "integer"},
                          "group": {"type": "string"},
                          "epoch": {"type": "integer"},
                          "movingTo": {"type": ["string", "null"]}
                        }
                      }
                    }
                  }
                }
              }
            }
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "429": {"$ref": "#/components/responses/Error"},
          "500": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/shards/moves": {
      "post": {
        "operationId": "moveShards",
        "tags": ["administration"],
        "summary": "Moves shards between groups",
        "requestBody": {
          "required": true,
          "content": {
            "application/json": {
              "schema": {
                "type": "object",
                "additionalProperties": false,
                "required": ["change"],
                "properties": {
                  "change": {
                    "type": "string",
                    "enum": ["move", "join", "leave", "rebalance"],
                    "description": "move: 'shard' moves to 'group'. join: 'group' gets its share of the shards. leave: 'group' gives up all its shards. rebalance: spread the shards evenly over the groups that own any"
                  },
                  "shard": {"$ref": "#/components/schemas/Number"},
                  "group": {"$ref": "#/components/schemas/Number"},
                  "dryRun": {"enum": [true, false, "true", "false"], "default": false}
                },
                "anyOf": [
                  {"properties": {"change": {"const": "move"}}, "required": ["shard", "group"]},
                  {"properties": {"change": {"enum": ["join", "leave"]}}, "required": ["group"]},
                  {"properties": {"change": {"const": "rebalance"}}}
                ]
              }
            }
          }
        },
        "responses": {
          "202": {
            "description": "The recorded moves, or the planned ones in a dry run. GET on shards shows their progress",
            "content": {"application/json": {"schema": {"type": "object", "required": ["changed", "moves"]}}}
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "409": {"$ref": "#/components/responses/Error"},
          "413": {"$ref": "#/components/responses/Error"},
          "429": {"$ref": "#/components/responses/Error"},
          "500": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"},
          "504": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/groups": {
      "post": {
        "operationId": "addGroup",
        "tags": ["administration"],
        "summary": "Adds an empty group",
        "requestBody": {
          "required": false,
          "content": {
            "application/json": {
              "schema": {
                "type": "object",
                "additionalProperties": false,
                "properties": {
                  "group": {
                    "$ref": "#/components/schemas/Number",
                    "description": "The new group's id; repeating the request with the same id adds only one group"
                  }
                }
              }
            }
          }
        },
        "responses": {
          "202": {
            "description": "The group was recorded",
            "content": {
              "application/json": {
                "schema": {"type": "object", "required": ["group"], "properties": {"group": {"type": "string"}}}
              }
            }
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "409": {"$ref": "#/components/responses/Error"},
          "413": {"$ref": "#/components/responses/Error"},
          "429": {"$ref": "#/components/responses/Error"},
          "500": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"},
          "504": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/leadership": {
      "post": {
        "operationId": "transferLeadership",
        "tags": ["administration"],
        "summary": "Transfers the leadership of groups that this node leads",
        "requestBody": {
          "required": false,
          "content": {
            "application/json": {
              "schema": {
                "type": "object",
                "additionalProperties": false,
                "properties": {
                  "group": {"$ref": "#/components/schemas/Number"},
                  "to": {"$ref": "#/components/schemas/NodeID"}
                }
              }
            }
          }
        },
        "responses": {
          "200": {
            "description": "The transferred groups and their new leaders",
            "content": {"application/json": {"schema": {"type": "object"}}}
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "409": {"$ref": "#/components/responses/Error"},
          "413": {"$ref": "#/components/responses/Error"},
          "429": {"$ref": "#/components/responses/Error"},
          "500": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"},
          "504": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/stop": {
      "post": {
        "operationId": "stopNode",
        "tags": ["administration"],
        "summary": "Stops this node",
        "requestBody": {
          "required": false,
          "content": {
            "application/json": {
              "schema": {
                "type": "object",
                "additionalProperties": false,
                "properties": {
                  "force": {"type": "boolean", "default": false}
                }
              }
            }
          }
        },
        "responses": {
          "202": {
            "description": "The node is stopping",
            "content": {"application/json": {"schema": {"type": "object"}}}
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "409": {"$ref": "#/components/responses/Error"},
          "413": {"$ref": "#/components/responses/Error"},
          "429": {"$ref": "#/components/responses/Error"},
          "500": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"},
          "504": {"$ref": "#/components/responses/Error"}
        }
      }
    }
    """#
