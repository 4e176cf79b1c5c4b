// Embeds the description of the HTTP API in the program.
//
// Edit openapi.json directly. OpenAPITests compares it with the routes, error statuses and limits in the code, and
// scripts/check-http compares it with the responses of a running server.
#include "COpenAPI.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char openapi_json[] = {
#embed "openapi.json" suffix(, 0)
};

const char *kv_openapi_json(void) { return (const char *)openapi_json; }
