#pragma once

/// The contents of openapi.json, followed by a zero byte.
const char *_Nonnull kv_openapi_json(void);
