/// The routes that show how a node stands.
let openAPINodePaths = #"""
    "/status": {
      "get": {
        "operationId": "status",
        "tags": ["node"],
        "summary": "Shows this node's status",
        "responses": {
          "200": {
            "description": "The status",
            "content": {"application/json": {"schema": {"type": "object"}}}
          },
          "400": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/livez": {
      "get": {
        "operationId": "livez",
        "tags": ["node"],
        "summary": "Checks that the process is running",
        "responses": {
          "200": {"description": "The check passed", "content": {"text/plain": {"schema": {"type": "string"}}}}
        }
      }
    },
    "/readyz": {
      "get": {
        "operationId": "readyz",
        "tags": ["node"],
        "summary": "Checks that the node is ready to serve",
        "responses": {
          "200": {
            "description": "The check passed",
            "content": {"application/json": {"schema": {"type": "object"}}}
          },
          "503": {
            "description": "The node is not ready; the body gives the reasons",
            "content": {"application/json": {"schema": {"type": "object"}}}
          }
        }
      }
    },
    "/healthz": {
      "get": {
        "operationId": "healthz",
        "tags": ["node"],
        "summary": "Checks readiness, like /readyz",
        "responses": {
          "200": {
            "description": "The check passed",
            "content": {"application/json": {"schema": {"type": "object"}}}
          },
          "503": {
            "description": "The node is not ready; the body gives the reasons",
            "content": {"application/json": {"schema": {"type": "object"}}}
          }
        }
      }
    },
    "/metrics": {
      "get": {
        "operationId": "metrics",
        "tags": ["node"],
        "summary": "Returns metrics for Prometheus",
        "responses": {
          "200": {"description": "The metrics", "content": {"text/plain": {"schema": {"type": "string"}}}}
        }
      }
    },
    "/openapi.json": {
      "get": {
        "operationId": "openapi",
        "tags": ["node"],
        "summary": "This OpenAPI document",
        "responses": {
          "200": {
            "description": "This OpenAPI document",
            "content": {"application/json": {"schema": {"type": "object"}}}
          },
          "400": {"$ref": "#/components/responses/Error"}
        }
      }
    }
    """#

/// The routes for operators.
let openAPIOperatorPaths = #"""
    "/admin/v1/digest": {
      "get": {
        "operationId": "digest",
        "tags": ["administration"],
        "summary": "Hashes every shard's content, so that replicas can be compared",
        "responses": {
          "200": {
            "description": "The hashes of this node's shards",
            "content": {
              "application/json": {
                "schema": {
                  "type": "object",
                  "required": ["digests"],
                  "properties": {
                    "digests": {
                      "type": "array",
                      "items": {
                        "type": "object",
                        "required": ["group", "shard", "appliedIndex", "keys", "hash"],
                        "properties": {
                          "group": {"type": "string"},
                          "shard": {"type": "string"},
                          "appliedIndex": {"type": "integer"},
                          "keys": {"type": "integer"},
                          "hash": {"type": "string"},
                          "replicas": {"type": "integer"},
                          "shardCount": {"type": "integer"}
                        }
                      }
                    }
                  }
                }
              }
            }
          },
          "400": {"$ref": "#/components/responses/Error"},
          "429": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"},
          "504": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/log-level": {
      "get": {
        "operationId": "logLevel",
        "tags": ["administration"],
        "summary": "Shows the log level",
        "responses": {
          "200": {
            "description": "The level",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/LogLevel"}}}
          },
          "400": {"$ref": "#/components/responses/Error"}
        }
      },
      "put": {
        "operationId": "setLogLevel",
        "tags": ["administration"],
        "summary": "Changes the log level until the node restarts",
        "parameters": [
          {
            "name": "level",
            "in": "query",
            "required": true,
            "schema": {"type": "string", "enum": ["trace", "debug", "info", "notice", "warning", "error", "critical"]}
          }
        ],
        "responses": {
          "200": {
            "description": "The new level",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/LogLevel"}}}
          },
          "400": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/slow-requests": {
      "get": {
        "operationId": "slowRequests",
        "tags": ["administration"],
        "summary": "Lists this node's latest slow requests, with their commands, keys, users and stages",
        "parameters": [
          {"name": "limit", "in": "query", "schema": {"type": "integer", "minimum": 0, "maximum": 128}}
        ],
        "responses": {
          "200": {
            "description": "The requests, newest first",
            "content": {
              "application/json": {
                "schema": {
                  "type": "object",
                  "required": ["slowRequests"],
                  "properties": {"slowRequests": {"type": "array", "items": {"type": "object"}}}
                }
              }
            }
          },
          "400": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/config": {
      "get": {
        "operationId": "settings",
        "tags": ["administration"],
        "summary": "Lists this node's settings and the source of each value",
        "responses": {
          "200": {
            "description": "The settings in the order of config/kvnode.yaml",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Settings"}}}
          },
          "400": {"$ref": "#/components/responses/Error"}
        }
      },
      "put": {
        "operationId": "changeSetting",
        "tags": ["administration"],
        "summary": "Changes a runtime setting until the node restarts",
        "parameters": [
          {"name": "name", "in": "query", "required": true, "schema": {"type": "string"}},
          {"name": "value", "in": "query", "required": true, "schema": {"type": "string"}}
        ],
        "responses": {
          "200": {
            "description": "The updated setting",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Settings"}}}
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "409": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/compact": {
      "post": {
        "operationId": "compact",
        "tags": ["administration"],
        "summary": "Compacts this node's tables to remove obsolete data, and responds when finished",
        "parameters": [
          {"name": "shard", "in": "query", "schema": {"type": "integer", "minimum": 0, "maximum": 4294967295}}
        ],
        "responses": {
          "200": {
            "description": "The size of each shard before and after",
            "content": {
              "application/json": {
                "schema": {
                  "type": "object",
                  "required": ["shards"],
                  "properties": {"shards": {"type": "array", "items": {"type": "object"}}}
                }
              }
            }
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "429": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/groups/recovery": {
      "post": {
        "operationId": "recoverGroup",
        "tags": ["administration"],
        "summary": "Continues a group that lost its majority from its best surviving replica",
        "requestBody": {
          "required": true,
          "content": {
            "application/json": {
              "schema": {
                "type": "object",
                "additionalProperties": false,
                "required": ["group"],
                "properties": {
                  "group": {"$ref": "#/components/schemas/Number"},
                  "acceptDataLoss": {
                    "enum": [true, false, "true", "false"],
                    "description": "Unless this is true, the request only shows what would be lost"
                  }
                }
              }
            }
          }
        },
        "responses": {
          "202": {
            "description": "The surviving replica, and the nodes whose replicas are discarded",
            "content": {
              "application/json": {
                "schema": {
                  "type": "object",
                  "required": ["accepted", "survivor", "lastIndex", "lastTimeMs", "discarded", "shards"]
                }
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
    "/admin/v1/snapshots": {
      "post": {
        "operationId": "beginSnapshot",
        "tags": ["administration"],
        "summary": "Takes a snapshot of all shards, or of some groups, for a backup; used by kvctl snapshot save",
        "parameters": [
          {"name": "fence", "in": "query", "schema": {"type": "boolean"}},
          {"name": "stale", "in": "query", "schema": {"type": "boolean"}},
          {"name": "groups", "in": "query", "schema": {"type": "string", "pattern": "^[0-9]+(,[0-9]+)*$"}}
        ],
        "responses": {
          "200": {
            "description": "The snapshot and its files",
            "content": {"application/json": {"schema": {"type": "object", "required": ["id", "groups"]}}}
          },
          "400": {"$ref": "#/components/responses/Error"},
          "429": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/snapshots/{id}": {
      "parameters": [{"name": "id", "in": "path", "required": true, "schema": {"type": "string"}}],
      "get": {
        "operationId": "readSnapshot",
        "tags": ["administration"],
        "summary": "Reads part of a snapshot file, prefixed with its CRC32C",
        "parameters": [
          {"name": "path", "in": "query", "required": true, "schema": {"type": "string"}},
          {"name": "offset", "in": "query", "schema": {"type": "integer", "minimum": 0}},
          {"name": "count", "in": "query", "schema": {"type": "integer", "minimum": 1, "maximum": 8388608}}
        ],
        "responses": {
          "200": {"description": "The bytes", "content": {"application/octet-stream": {"schema": {"type": "string"}}}},
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"}
        }
      },
      "delete": {
        "operationId": "endSnapshot",
        "tags": ["administration"],
        "summary": "Removes a snapshot",
        "responses": {
          "200": {"description": "Removed", "content": {"application/json": {"schema": {"type": "object"}}}},
          "400": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/log": {
      "get": {
        "operationId": "readLog",
        "tags": ["administration"],
        "summary": "Reads applied entries of a group's log; used by kvctl snapshot log",
        "parameters": [
          {"name": "group", "in": "query", "schema": {"type": "integer", "minimum": 1, "maximum": 4294967295}},
          {"name": "from", "in": "query", "required": true, "schema": {"type": "integer", "minimum": 1}},
          {"name": "count", "in": "query", "schema": {"type": "integer", "minimum": 1, "maximum": 8388608}}
        ],
        "responses": {
          "200": {"description": "The entries", "content": {"application/octet-stream": {"schema": {"type": "string"}}}},
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "500": {"$ref": "#/components/responses/Error"}
        }
      }
    }
    """#
