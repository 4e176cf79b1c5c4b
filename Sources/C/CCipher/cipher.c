// Allows the direct MD5 functions.
#define OPENSSL_API_COMPAT 10101

#include "CCipher.h"

#include <limits.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/md5.h>
#include <pthread.h>
#include <string.h>

// Only the EVP functions reach the processor's AES instructions. The direct ones use tables, which are slow and leak the
// key through the cache.
static EVP_CIPHER *cipher;
static pthread_once_t fetched = PTHREAD_ONCE_INIT;

/// Uses the built-in provider and no configuration file, because a static program cannot load the host's modules.
static void fetch_cipher(void) {
    // Other threads may still encrypt while the process exits.
    if (!OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_ATEXIT, NULL)) return;
    OSSL_LIB_CTX *library = OSSL_LIB_CTX_new();
    if (library != NULL) cipher = EVP_CIPHER_fetch(library, "AES-256-GCM", NULL);
}

static int transform(
    bool encrypts, const uint8_t *key, const uint8_t *nonce, const uint8_t *in, size_t count, uint8_t *out, uint8_t *tag
) {
    pthread_once(&fetched, fetch_cipher);
    if (cipher == NULL || count > INT_MAX) return KV_GCM_FAILED;
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
    int result = KV_GCM_FAILED;
    int written = 0;
    // GCM writes nothing when it finishes, and `out` may be null for an empty text.
    uint8_t rest[EVP_MAX_BLOCK_LENGTH];
    if (context != NULL && EVP_CipherInit_ex2(context, cipher, key, nonce, encrypts, NULL) > 0
        && (count == 0 || EVP_CipherUpdate(context, out, &written, in, (int)count) > 0)) {
        if (encrypts) {
            if (EVP_CipherFinal_ex(context, rest, &written) > 0
                && EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, KV_GCM_TAG_BYTES, tag) > 0) {
                result = KV_GCM_DONE;
            }
        } else if (EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, KV_GCM_TAG_BYTES, tag) > 0) {
            result = EVP_CipherFinal_ex(context, rest, &written) > 0 ? KV_GCM_DONE : KV_GCM_NOT_AUTHENTIC;
        }
    }
    EVP_CIPHER_CTX_free(context);
    if (result != KV_GCM_DONE) ERR_clear_error();
    return result;
}

int kv_gcm_seal(const uint8_t *key, const uint8_t *nonce, const uint8_t *plain, size_t count, uint8_t *sealed) {
    return transform(true, key, nonce, plain, count, sealed, sealed + count);
}

int kv_gcm_open(const uint8_t *key, const uint8_t *nonce, const uint8_t *sealed, size_t count, uint8_t *plain) {
    uint8_t tag[KV_GCM_TAG_BYTES];
    memcpy(tag, sealed + count, sizeof tag);
    return transform(false, key, nonce, sealed, count, plain, tag);
}

void kv_md5(const uint8_t *bytes, size_t count, uint8_t *digest) {
    MD5_CTX context;
    MD5_Init(&context);
    MD5_Update(&context, bytes, count);
    MD5_Final(digest, &context);
}
