/// The routes for users and authentication.
let openAPIUserPaths = """
    "/admin/v1/auth": {
      "get": {
        "operationId": "authentication",
        "tags": ["administration"],
        "summary": "Shows whether authentication is required",
        "responses": {
          "200": {
            "description": "The authentication state",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Authentication"}}}
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"}
        }
      },
      "put": {
        "operationId": "setAuthentication",
        "tags": ["administration"],
        "summary": "Turns authentication on or off; turning it on requires an administrator with a password",
        "parameters": [{"name": "enabled", "in": "query", "required": true, "schema": {"type": "boolean"}}],
        "responses": {
          "200": {
            "description": "The new authentication state",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Authentication"}}}
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"},
          "409": {"$ref": "#/components/responses/Error"},
          "503": {"$ref": "#/components/responses/Error"},
          "504": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/users": {
      "get": {
        "operationId": "users",
        "tags": ["administration"],
        "summary": "Lists users with their permissions and token ids, without secrets",
        "responses": {
          "200": {
            "description": "The users",
            "content": {"application/json": {"schema": {"type": "object", "required": ["enabled", "users"]}}}
          },
          "400": {"$ref": "#/components/responses/Error"},
          "404": {"$ref": "#/components/responses/Error"}
        }
      }
    },
    "/admin/v1/users/{name}": {
      "parameters": [{"$ref": "#/components/parameters/user"}],
      "put": {
        "operationId": "addUser",
        "tags": ["administration"],
        "summary": "Creates a user; the body is the password, or empty for no password",
        "parameters": [{"name": "admin", "in": "query", "schema": {"type": "boolean"}}],
        "requestBody": {"$ref": "#/components/requestBodies/Password"},
        "responses": {
          "201": {"description": "The user was created"},
          \(userOutcomes)
        }
      },
      "delete": {
        "operationId": "removeUser",
        "tags": ["administration"],
        "summary": "Removes a user with its tokens",
        "responses": {
          "204": {"description": "Removed"},
          \(userOutcomes)
        }
      }
    },
    "/admin/v1/users/{name}/password": {
      "parameters": [{"$ref": "#/components/parameters/user"}],
      "put": {
        "operationId": "setPassword",
        "tags": ["administration"],
        "summary": "Changes a password; users may change their own",
        "requestBody": {"$ref": "#/components/requestBodies/Password"},
        "responses": {
          "204": {"description": "The password was changed"},
          \(userOutcomes)
        }
      }
    },
    "/admin/v1/users/{name}/admin": {
      "parameters": [{"$ref": "#/components/parameters/user"}],
      "put": {
        "operationId": "setAdministrator",
        "tags": ["administration"],
        "summary": "Grants or revokes the administrator role",
        "parameters": [{"name": "is", "in": "query", "required": true, "schema": {"type": "boolean"}}],
        "responses": {
          "204": {"description": "The role was set"},
          \(userOutcomes)
        }
      }
    },
    "/admin/v1/users/{name}/grants": {
      "parameters": [
        {"$ref": "#/components/parameters/user"},
        {"name": "prefix", "in": "query", "required": true, "schema": {"type": "string"}}
      ],
      "put": {
        "operationId": "grant",
        "tags": ["administration"],
        "summary": "Lets a user read or write the keys that start with a prefix",
        "parameters": [
          {"name": "permissions", "in": "query", "required": true, "schema": {"type": "string", "enum": ["r", "w", "rw"]}}
        ],
        "responses": {
          "204": {"description": "The permission was granted"},
          \(userOutcomes)
        }
      },
      "delete": {
        "operationId": "revoke",
        "tags": ["administration"],
        "summary": "Revokes the grant for this exact prefix",
        "responses": {
          "204": {"description": "The permission was revoked"},
          \(userOutcomes)
        }
      }
    },
    "/admin/v1/users/{name}/tokens": {
      "parameters": [{"$ref": "#/components/parameters/user"}],
      "post": {
        "operationId": "addToken",
        "tags": ["administration"],
        "summary": "Creates a token for programs; the token is shown only once",
        "responses": {
          "201": {
            "description": "The token",
            "content": {"application/json": {"schema": {"type": "object", "required": ["id", "token"]}}}
          },
          \(userOutcomes)
        }
      }
    },
    "/admin/v1/users/{name}/tokens/{token}": {
      "parameters": [
        {"$ref": "#/components/parameters/user"},
        {"name": "token", "in": "path", "required": true, "schema": {"type": "string", "pattern": "^[0-9a-f]{1,16}$"}}
      ],
      "delete": {
        "operationId": "removeToken",
        "tags": ["administration"],
        "summary": "Removes a token by its id",
        "responses": {
          "204": {"description": "Removed"},
          \(userOutcomes)
        }
      }
    }
    """

/// What changes of users are answered where they are not made.
private let userOutcomes = """
    "400": {"$ref": "#/components/responses/Error"},
              "404": {"$ref": "#/components/responses/Error"},
              "409": {"$ref": "#/components/responses/Error"},
              "413": {"$ref": "#/components/responses/Error"},
              "429": {"$ref": "#/components/responses/Error"},
              "503": {"$ref": "#/components/responses/Error"},
              "504": {"$ref": "#/components/responses/Error"}
    """
