// OpenSSL 3 prefers its EVP functions. They read a configuration file, can fail, and link every algorithm into a static
// program. The direct functions do none of that.
#define OPENSSL_API_COMPAT 10101

#include "CDigest.h"

#include <openssl/sha.h>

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
