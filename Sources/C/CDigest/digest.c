// OpenSSL 3 prefers its EVP functions. They read a configuration file, can fail, and link every algorithm into a static
// program. The direct functions do none of that.
#define OPENSSL_API_COMPAT 10101

#include "CDigest.h"

#include <openssl/sha.h>
#include <string.h>

void kv_sha1(const uint8_t *bytes, size_t count, uint8_t *digest) {
    SHA_CTX context;
    SHA1_Init(&context);
    SHA1_Update(&context, bytes, count);
    SHA1_Final(digest, &context);
}

void kv_sha256(const uint8_t *bytes, size_t count, uint8_t *digest) {
    SHA256_CTX context;
    SHA256_Init(&context);
    SHA256_Update(&context, bytes, count);
    SHA256_Final(digest, &context);
}

_Static_assert(sizeof(SHA256_CTX) <= KV_SHA256_STATE_BYTES, "the state of a SHA-256 must fit");

void kv_sha256_begin(uint8_t *state) {
    SHA256_CTX context;
    SHA256_Init(&context);
    memcpy(state, &context, sizeof context);
}

void kv_sha256_add(uint8_t *state, const uint8_t *bytes, size_t count) {
    SHA256_CTX context;
    memcpy(&context, state, sizeof context);
    SHA256_Update(&context, bytes, count);
    memcpy(state, &context, sizeof context);
}

void kv_sha256_finish(const uint8_t *state, uint8_t *digest) {
    SHA256_CTX context;
    memcpy(&context, state, sizeof context);
    SHA256_Final(digest, &context);
}

/// Hashes the block with `pad` added to each byte by exclusive or, and then the bytes.
static void hash_padded(const uint8_t *block, uint8_t pad, const uint8_t *bytes, size_t count, uint8_t *digest) {
    uint8_t padded[SHA256_CBLOCK];
    for (size_t index = 0; index < sizeof padded; index++) padded[index] = block[index] ^ pad;
    SHA256_CTX context;
    SHA256_Init(&context);
    SHA256_Update(&context, padded, sizeof padded);
    SHA256_Update(&context, bytes, count);
    SHA256_Final(digest, &context);
    explicit_bzero(padded, sizeof padded);
}

// libcrypto offers HMAC only through the EVP functions.
void kv_hmac_sha256(const uint8_t *key, size_t key_count, const uint8_t *bytes, size_t count, uint8_t *digest) {
    uint8_t block[SHA256_CBLOCK] = {0};
    if (key_count > sizeof block) {
        kv_sha256(key, key_count, block);
    } else if (key_count > 0) {
        memcpy(block, key, key_count);
    }
    uint8_t inner[KV_SHA256_BYTES];
    hash_padded(block, 0x36, bytes, count, inner);
    hash_padded(block, 0x5c, inner, sizeof inner, digest);
    explicit_bzero(block, sizeof block);
}
