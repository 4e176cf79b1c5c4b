// AES-256-GCM from the system's libcrypto, and the MD5 checksum that S3 requires for some requests.
//
// This header hides OpenSSL's types from Swift, because the BoringSSL in NIOSSL has types of the same names.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { KV_GCM_KEY_BYTES = 32, KV_GCM_NONCE_BYTES = 12, KV_GCM_TAG_BYTES = 16, KV_MD5_BYTES = 16 };

enum { KV_GCM_DONE = 0, KV_GCM_NOT_AUTHENTIC = 1, KV_GCM_FAILED = 2 };

/// Writes `count` encrypted bytes and then the tag to `sealed`. Returns KV_GCM_DONE or KV_GCM_FAILED.
int kv_gcm_seal(const uint8_t *key, const uint8_t *nonce, const uint8_t *plain, size_t count, uint8_t *sealed);

/// Reads `count` encrypted bytes and then the tag from `sealed`. `plain` is valid only after KV_GCM_DONE.
int kv_gcm_open(const uint8_t *key, const uint8_t *nonce, const uint8_t *sealed, size_t count, uint8_t *plain);

/// Writes KV_MD5_BYTES bytes to `digest`.
void kv_md5(const uint8_t *bytes, size_t count, uint8_t *digest);
