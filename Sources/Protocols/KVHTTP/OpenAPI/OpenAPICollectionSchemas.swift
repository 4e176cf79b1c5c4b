/// The shapes of collections and of the operations on them.
let openAPICollectionSchemas = #"""
    "CollectionType": {"type": "string", "enum": ["hash", "list", "set", "zset"]},
    "Score": {"type": ["number", "string"], "description": "A number; infinity is the string inf or -inf"},
    "Element": {
      "type": "object",
      "additionalProperties": false,
      "description": "Members and values are base64; fields whose names end in Utf8 are plain text",
      "properties": {
        "member": {"type": "string", "description": "A hash's field, a list's element, or a member of a set or zset"},
        "memberUtf8": {"type": "string"},
        "value": {"type": "string", "description": "Only in a hash"},
        "valueUtf8": {"type": "string"},
        "score": {"$ref": "#/components/schemas/Score"},
        "expiresAt": {"type": ["integer", "string"], "description": "When a hash's field expires, in milliseconds since 1970"}
      }
    },
    "Elements": {
      "type": "array",
      "minItems": 1,
      "maxItems": \#(CollectionOperation.elementsMax),
      "items": {"$ref": "#/components/schemas/Element"}
    },
    "CollectionValue": {
      "type": "object",
      "required": ["type", "elements"],
      "additionalProperties": false,
      "properties": {
        "type": {"$ref": "#/components/schemas/CollectionType"},
        "elements": {"$ref": "#/components/schemas/Elements"}
      }
    },
    "CollectionChange": {
      "type": "object",
      "required": ["op", "type"],
      "additionalProperties": false,
      "properties": {
        "op": {"type": "string", "enum": ["add", "remove", "pop", "increment"]},
        \#(openAPICollectionChangeFields)
      }
    },
    "CollectionResult": {
      "type": "object",
      "required": ["version"],
      "properties": {
        "version": {"type": "string", "description": "0 if the key is absent after the operation"},
        "expiresAt": {"type": "integer"},
        \#(openAPICollectionResultFields)
      }
    }
    """#

/// The properties of a change, in a body or in a batch.
let openAPICollectionChangeFields = #"""
    "type": {"$ref": "#/components/schemas/CollectionType"},
    "elements": {"$ref": "#/components/schemas/Elements"},
    "end": {"type": "string", "enum": ["first", "last"], "description": "Default: last for add, first for pop"},
    "count": {"type": ["integer", "string"], "description": "How many elements to pop; default 1"},
    "member": {"type": "string"},
    "memberUtf8": {"type": "string"},
    "by": {"type": ["number", "string"], "description": "The amount of an increment; default 1"}
    """#

/// The further properties of a read in a batch.
let openAPICollectionReadFields = #"""
    "cursor": {"type": ["integer", "string"]},
    "limit": {"type": ["integer", "string"]},
    "start": {"type": ["integer", "string"]},
    "stop": {"type": ["integer", "string"]},
    "min": {"$ref": "#/components/schemas/Score"},
    "max": {"$ref": "#/components/schemas/Score"},
    "offset": {"type": ["integer", "string"]},
    "reverse": {"type": "boolean"}
    """#

/// The properties of a result, in a response or in a batch.
let openAPICollectionResultFields = #"""
    "type": {"type": "string", "enum": ["string", "hash", "list", "set", "zset", "stream"]},
    "count": {"type": "integer", "description": "The number of elements in the whole collection"},
    "elements": {"type": "array", "items": {"$ref": "#/components/schemas/Element"}},
    "hasMore": {"type": "boolean"},
    "cursor": {"type": ["string", "null"]},
    "removed": {"type": "integer"},
    "number": {"$ref": "#/components/schemas/Score"}
    """#
