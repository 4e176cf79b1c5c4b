// SHA-1 and SHA-256 from the system's libcrypto.
//
// This header hides OpenSSL's types from Swift, because the BoringSSL in NIOSSL has types of the same names.
#pragma once

#include <stddef.h>
#include <stdint.h>

enum { KV_SHA1_BYTES = 20, KV_SHA256_BYTES = 32, KV_SHA256_STATE_BYTES = 112 };

/// Writes KV_SHA1_BYTES bytes to `digest`.
void kv_sha1(const uint8_t *bytes, size_t count, uint8_t *digest);

/// Writes KV_SHA256_BYTES bytes to `digest`.
void kv_sha256(const uint8_t *bytes, size_t count, uint8_t *digest);

/// These compute a SHA-256 in pieces. `state` has KV_SHA256_STATE_BYTES bytes, with any alignment.
void kv_sha256_begin(uint8_t *state);
void kv_sha256_add(uint8_t *state, const uint8_t *bytes, size_t count);
void kv_sha256_finish(const uint8_t *state, uint8_t *digest);

/// Writes the KV_SHA256_BYTES bytes of an HMAC, as in RFC 2104, to `digest`.
void kv_hmac_sha256(const uint8_t *key, size_t key_count, const uint8_t *bytes, size_t count, uint8_t *digest);
