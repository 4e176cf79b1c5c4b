// TLS as a function from bytes to bytes, on the BoringSSL that swift-nio-ssl compiles.
//
// No call blocks or keeps a pointer to its arguments. Threads may share a context, but not a session.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef struct kv_tls_context kv_tls_context;
typedef struct kv_tls kv_tls;

enum { KV_TLS_RECORD_BYTES_MAX = 16384, KV_TLS_OVERHEAD_BYTES_MAX = 128 };

typedef enum __attribute__((enum_extensibility(closed))) {
    KVTLSStatusDone,
    /// The handshake needs more input.
    KVTLSStatusIncomplete,
    /// The other side has sent `close_notify`.
    KVTLSStatusEnded,
    /// The session is unusable, and its pending output may be an alert.
    KVTLSStatusFailed,
} KVTLSStatus;

typedef struct {
    size_t count;
    KVTLSStatus status;
    bool has_pending_output;
} kv_tls_result;

typedef struct {
    const uint8_t *bytes;
    size_t count;
} kv_tls_bytes;

/// Returns a context for TLS 1.2 and 1.3 with a certificate chain and its key in PEM, or NULL if they are unusable.
kv_tls_context *kv_tls_context_new(const char *ciphers, const uint8_t *chain, size_t chain_count, const uint8_t *key,
                                   size_t key_count);

/// Makes sessions require a certificate from one of the CAs in PEM. Without any CA, every handshake fails.
///
/// Each CA is trusted by itself, even an intermediate one. Such sessions are never resumed.
bool kv_tls_context_require(kv_tls_context *context, const uint8_t *authorities, size_t count);

/// Makes accepted sessions choose HTTP/2 through ALPN; with `prefers_http1`, only if the client lacks HTTP/1.1.
void kv_tls_context_offer_http2(kv_tls_context *context, bool prefers_http1);

/// The context lives on until its last session is freed.
void kv_tls_context_free(kv_tls_context *context);

/// Returns NULL if memory is short. `server_name` is only announced, and may be NULL; the caller must check the names.
kv_tls *kv_tls_new(kv_tls_context *context, bool is_dialing, const char *server_name);

void kv_tls_free(kv_tls *session);

/// Continues the handshake, and counts the input that it has used. Its messages become pending output.
kv_tls_result kv_tls_handshake(kv_tls *session, const void *input, size_t count);

/// Uses all input, and counts the plaintext. `room` must exceed `count` by KV_TLS_RECORD_BYTES_MAX.
kv_tls_result kv_tls_decrypt(kv_tls *session, const void *input, size_t count, void *plain, size_t room);

/// Whether the session keeps the beginning of a record.
bool kv_tls_has_partial_record(const kv_tls *session);

/// Uses all plaintext, and counts the bytes in `records`. Records that do not fit become pending output.
kv_tls_result kv_tls_encrypt(kv_tls *session, const void *plain, size_t count, void *records, size_t room);

/// Adds `close_notify` to the pending output. Call it at most once, after the handshake.
void kv_tls_end(kv_tls *session);

/// The bytes are valid until the next call on the session.
kv_tls_bytes kv_tls_pending_output(const kv_tls *session);

void kv_tls_drop_pending_output(kv_tls *session);

/// BoringSSL's name for the failure, such as TLSV1_ALERT_UNKNOWN_CA.
const char *kv_tls_failure(const kv_tls *session);

/// Whether a later theft of the private key leaves this session secret. Call it after the handshake.
bool kv_tls_has_forward_secrecy(const kv_tls *session);

/// The other side's certificate in DER, or no bytes. It is verified only if the handshake is done.
kv_tls_bytes kv_tls_peer_certificate(const kv_tls *session);

/// Writes the last common name of that certificate in UTF-8, and returns its length; 0 if it is missing or too long.
size_t kv_tls_peer_common_name(const kv_tls *session, uint8_t *name, size_t room);

// MARK: Certificates in DER. Each function treats a malformed certificate as an empty one.

typedef struct {
    bool as_server;
    bool as_client;
} kv_tls_usages;

/// The purposes that the certificate's `extendedKeyUsage` allows. Without that extension, it allows all.
kv_tls_usages kv_tls_certificate_usages(const uint8_t *certificate, size_t count);

/// Like `kv_tls_peer_common_name`, but returns 0 unless the subject has exactly one common name.
size_t kv_tls_certificate_only_name(const uint8_t *certificate, size_t count, uint8_t *name, size_t room);

/// Whether the certificate has the authority's key, or names the authority as its issuer and is not self-issued.
bool kv_tls_certificate_belongs(const uint8_t *certificate, size_t count, const uint8_t *authority,
                                size_t authority_count);

/// Whether two certificates have the same subject and the same key.
bool kv_tls_certificate_has_same_owner(const uint8_t *one, size_t one_count, const uint8_t *other, size_t other_count);
