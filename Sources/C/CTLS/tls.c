// swift-nio-ssl does not offer these headers as an API, so Package.swift pins its version. No other file includes them.
#include "CTLS.h"

#include <CNIOBoringSSL_err.h>
#include <CNIOBoringSSL_pem.h>
#include <CNIOBoringSSL_ssl.h>
#include <CNIOBoringSSL_x509.h>
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

struct kv_tls {
    SSL *ssl;
    // The unused parts of the caller's buffers; both are empty between calls.
    const uint8_t *input;
    size_t input_count;
    uint8_t *output;
    size_t output_room;
    // Only handshakes and alerts usually end up here, so an idle session has no buffer.
    uint8_t *pending;
    size_t pending_count;
    uint32_t error;
};

// MARK: Contexts

static BIO *text(const uint8_t *bytes, size_t count) { return BIO_new_mem_buf(bytes, (ossl_ssize_t)count); }

// Reads the same certificates as NIOSSLCertificate.fromPEMBytes, which has already refused a malformed file.
static bool add_certificates(SSL_CTX *context, const uint8_t *bytes, size_t count, bool are_authorities) {
    BIO *file = text(bytes, count);
    X509 *certificate = file ? PEM_read_bio_X509_AUX(file, NULL, NULL, NULL) : NULL;
    bool is_added = certificate != NULL;
    for (bool is_first = true; certificate; is_first = false) {
        is_added = are_authorities ? X509_STORE_add_cert(SSL_CTX_get_cert_store(context), certificate)
                   : is_first      ? SSL_CTX_use_certificate(context, certificate)
                                   : SSL_CTX_add1_chain_cert(context, certificate);
        X509_free(certificate);
        certificate = is_added ? PEM_read_bio_X509(file, NULL, NULL, NULL) : NULL;
    }
    BIO_free(file);
    ERR_clear_error();
    return is_added;
}

static bool add_key(SSL_CTX *context, const uint8_t *bytes, size_t count) {
    BIO *file = text(bytes, count);
    EVP_PKEY *key = file ? PEM_read_bio_PrivateKey(file, NULL, NULL, NULL) : NULL;
    bool is_added = key && SSL_CTX_use_PrivateKey(context, key);
    EVP_PKEY_free(key);
    BIO_free(file);
    ERR_clear_error();
    return is_added;
}

kv_tls_context *kv_tls_context_new(const char *ciphers, const uint8_t *chain, size_t chain_count, const uint8_t *key,
                                   size_t key_count) {
    static const uint16_t groups[] = {SSL_GROUP_X25519_MLKEM768, SSL_GROUP_X25519, SSL_GROUP_SECP256R1,
                                      SSL_GROUP_SECP384R1, SSL_GROUP_SECP521R1};
    // BoringSSL's default list lacks Ed25519 and P-521. KVTrust has the same list for clients.
    static const uint16_t signatures[] = {
        SSL_SIGN_ECDSA_SECP256R1_SHA256, SSL_SIGN_RSA_PSS_RSAE_SHA256, SSL_SIGN_RSA_PKCS1_SHA256,
        SSL_SIGN_ECDSA_SECP384R1_SHA384, SSL_SIGN_RSA_PSS_RSAE_SHA384, SSL_SIGN_RSA_PKCS1_SHA384,
        SSL_SIGN_ECDSA_SECP521R1_SHA512, SSL_SIGN_RSA_PSS_RSAE_SHA512, SSL_SIGN_RSA_PKCS1_SHA512,
        SSL_SIGN_ED25519,                SSL_SIGN_RSA_PKCS1_SHA1,
    };
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    if (context && SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) &&
        SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION) && SSL_CTX_set_cipher_list(context, ciphers) &&
        SSL_CTX_set1_group_ids(context, groups, sizeof groups / sizeof *groups) &&
        SSL_CTX_set_verify_algorithm_prefs(context, signatures, sizeof signatures / sizeof *signatures) &&
        add_certificates(context, chain, chain_count, false) && add_key(context, key, key_count)) {
        return (kv_tls_context *)context;
    }
    SSL_CTX_free(context);
    ERR_clear_error();
    return NULL;
}

// Puts a certificate that is valid now before all others, and any other certificate after them.
static bool add_candidate(STACK_OF(X509) *candidates, X509 *certificate) {
    bool is_valid = X509_cmp_current_time(X509_get0_notBefore(certificate)) < 0 &&
                    X509_cmp_current_time(X509_get0_notAfter(certificate)) > 0;
    return sk_X509_insert(candidates, certificate, is_valid ? 0 : sk_X509_num(candidates)) != 0;
}

// BoringSSL takes the first issuer that matches, even if it has expired and its renewed copy follows. The order is
// chosen for each handshake, because a certificate can expire while the node runs.
static int verify_chain(X509_STORE_CTX *check, void *unused) {
    STACK_OF(X509_OBJECT) *authorities = X509_STORE_get1_objects(X509_STORE_CTX_get0_store(check));
    STACK_OF(X509) *sent = X509_STORE_CTX_get0_untrusted(check);
    STACK_OF(X509) *trusted = sk_X509_new_null(), *untrusted = sk_X509_new_null();
    bool is_ordered = authorities && trusted && untrusted;
    for (size_t left = sk_X509_OBJECT_num(authorities); is_ordered && left > 0; left--) {
        is_ordered = add_candidate(trusted, X509_OBJECT_get0_X509(sk_X509_OBJECT_value(authorities, left - 1)));
    }
    for (size_t left = sk_X509_num(sent); is_ordered && left > 0; left--) {
        is_ordered = add_candidate(untrusted, sk_X509_value(sent, left - 1));
    }
    X509_STORE_CTX_set0_trusted_stack(check, trusted);
    X509_STORE_CTX_set_chain(check, untrusted);
    if (!is_ordered) X509_STORE_CTX_set_error(check, X509_V_ERR_OUT_OF_MEM);
    int outcome = is_ordered ? X509_verify_cert(check) : 0;
    X509_STORE_CTX_set0_trusted_stack(check, NULL);
    X509_STORE_CTX_set_chain(check, sent);
    sk_X509_free(trusted);
    sk_X509_free(untrusted);
    sk_X509_OBJECT_pop_free(authorities, X509_OBJECT_free);
    return outcome;
}

bool kv_tls_context_require(kv_tls_context *opaque, const uint8_t *authorities, size_t count) {
    SSL_CTX *context = (SSL_CTX *)opaque;
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    SSL_CTX_set_cert_verify_callback(context, verify_chain, NULL);
    // A resumed session skips the check of the certificate, which may have expired since.
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    unsigned long flags = X509_V_FLAG_TRUSTED_FIRST | X509_V_FLAG_PARTIAL_CHAIN;
    return X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), flags) &&
           (count == 0 || add_certificates(context, authorities, count, true));
}

// `own` is a list of protocols in the format of ALPN, as a C string.
static int choose_protocol(SSL *ssl, const uint8_t **chosen, uint8_t *chosen_count, const uint8_t *offered,
                           unsigned offered_count, void *own) {
    // The order of the first list decides.
    int outcome = SSL_select_next_proto((uint8_t **)chosen, chosen_count, own, (unsigned)strlen(own), offered,
                                        offered_count);
    return outcome == OPENSSL_NPN_NEGOTIATED ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_NOACK;
}

void kv_tls_context_offer_http2(kv_tls_context *context, bool prefers_http1) {
    SSL_CTX_set_alpn_select_cb((SSL_CTX *)context, choose_protocol, prefers_http1 ? "\10http/1.1\2h2" : "\2h2");
}

void kv_tls_context_free(kv_tls_context *context) { SSL_CTX_free((SSL_CTX *)context); }

// MARK: The caller's buffers as a BIO

static int read_input(BIO *bio, char *bytes, int room) {
    kv_tls *session = BIO_get_data(bio);
    size_t count = session->input_count < (size_t)room ? session->input_count : (size_t)room;
    if (count == 0) {
        // The flag may stay set, because every other read and write succeeds unless memory is short.
        BIO_set_retry_read(bio);
        return -1;
    }
    memcpy(bytes, session->input, count);
    session->input += count;
    session->input_count -= count;
    return (int)count;
}

static int write_output(BIO *bio, const char *bytes, int length) {
    kv_tls *session = BIO_get_data(bio);
    size_t count = (size_t)length;
    if (length <= 0) return 0;
    if (session->pending_count == 0 && count <= session->output_room) {
        memcpy(session->output, bytes, count);
        session->output += count;
        session->output_room -= count;
        return length;
    }
    uint8_t *pending = realloc(session->pending, session->pending_count + count);
    if (!pending) {
        BIO_clear_retry_flags(bio);
        return -1;
    }
    memcpy(pending + session->pending_count, bytes, count);
    session->pending = pending;
    session->pending_count += count;
    return length;
}

static long control(BIO *bio, int command, long number, void *pointer) { return command == BIO_CTRL_FLUSH; }

static BIO_METHOD *buffers;

static void define_buffers(void) {
    buffers = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "buffers");
    if (!buffers) return;
    BIO_meth_set_read(buffers, read_input);
    BIO_meth_set_write(buffers, write_output);
    BIO_meth_set_ctrl(buffers, control);
}

// MARK: Sessions

kv_tls *kv_tls_new(kv_tls_context *context, bool is_dialing, const char *server_name) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, define_buffers);
    kv_tls *session = calloc(1, sizeof *session);
    SSL *ssl = SSL_new((SSL_CTX *)context);
    BIO *bio = buffers ? BIO_new(buffers) : NULL;
    if (!session || !ssl || !bio) {
        BIO_free(bio);
        SSL_free(ssl);
        free(session);
        return NULL;
    }
    session->ssl = ssl;
    BIO_set_data(bio, session);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl, bio, bio);
    SSL_set_renegotiate_mode(ssl, ssl_renegotiate_never);
    is_dialing ? SSL_set_connect_state(ssl) : SSL_set_accept_state(ssl);
    // A name that is too long is not announced.
    if (server_name && !SSL_set_tlsext_host_name(ssl, server_name)) ERR_clear_error();
    return session;
}

void kv_tls_free(kv_tls *session) {
    SSL_free(session->ssl);
    free(session->pending);
    free(session);
}

// All sessions of a thread share one error queue, also with NIOSSL, so a failure must leave it empty.
static KVTLSStatus fail(kv_tls *session) {
    session->error = ERR_peek_error();
    ERR_clear_error();
    return KVTLSStatusFailed;
}

static kv_tls_result finish(kv_tls *session, size_t count, KVTLSStatus status) {
    session->input_count = session->output_room = 0;
    return (kv_tls_result){count, status, session->pending_count > 0};
}

static int clamped(size_t count) { return count < INT_MAX ? (int)count : INT_MAX; }

kv_tls_result kv_tls_handshake(kv_tls *session, const void *input, size_t count) {
    session->input = input;
    session->input_count = count;
    int code = SSL_get_error(session->ssl, SSL_do_handshake(session->ssl));
    KVTLSStatus status = code == SSL_ERROR_NONE        ? KVTLSStatusDone
                           : code == SSL_ERROR_WANT_READ ? KVTLSStatusIncomplete
                                                         : fail(session);
    return finish(session, count - session->input_count, status);
}

kv_tls_result kv_tls_decrypt(kv_tls *session, const void *input, size_t count, void *plain, size_t room) {
    session->input = input;
    session->input_count = count;
    size_t filled = 0;
    // This condition saves a last SSL_read that finds nothing.
    while (session->input_count > 0 || SSL_has_pending(session->ssl)) {
        int read = SSL_read(session->ssl, (uint8_t *)plain + filled, clamped(room - filled));
        if (read <= 0) {
            int code = SSL_get_error(session->ssl, read);
            if (code == SSL_ERROR_WANT_READ) break;
            return finish(session, filled, code == SSL_ERROR_ZERO_RETURN ? KVTLSStatusEnded : fail(session));
        }
        filled += (size_t)read;
    }
    return finish(session, filled, KVTLSStatusDone);
}

bool kv_tls_has_partial_record(const kv_tls *session) { return SSL_has_pending(session->ssl); }

kv_tls_result kv_tls_encrypt(kv_tls *session, const void *plain, size_t count, void *records, size_t room) {
    session->output = records;
    session->output_room = room;
    for (size_t used = 0; used < count;) {
        int written = SSL_write(session->ssl, (const uint8_t *)plain + used, clamped(count - used));
        if (written <= 0) return finish(session, 0, fail(session));
        used += (size_t)written;
    }
    return finish(session, room - session->output_room, KVTLSStatusDone);
}

void kv_tls_end(kv_tls *session) {
    if (SSL_shutdown(session->ssl) < 0) fail(session);
}

kv_tls_bytes kv_tls_pending_output(const kv_tls *session) {
    return (kv_tls_bytes){session->pending, session->pending_count};
}

void kv_tls_drop_pending_output(kv_tls *session) {
    free(session->pending);
    session->pending = NULL;
    session->pending_count = 0;
}

const char *kv_tls_failure(const kv_tls *session) {
    const char *name = session->error ? ERR_reason_error_string(session->error) : NULL;
    return name ? name : "UNKNOWN_ERROR";
}

bool kv_tls_has_forward_secrecy(const kv_tls *session) {
    const SSL_CIPHER *cipher = SSL_get_current_cipher(session->ssl);
    return cipher && SSL_CIPHER_get_kx_nid(cipher) != NID_kx_rsa;
}

kv_tls_bytes kv_tls_peer_certificate(const kv_tls *session) {
    const STACK_OF(CRYPTO_BUFFER) *chain = SSL_get0_peer_certificates(session->ssl);
    const CRYPTO_BUFFER *first = chain ? sk_CRYPTO_BUFFER_value(chain, 0) : NULL;
    return first ? (kv_tls_bytes){CRYPTO_BUFFER_data(first), CRYPTO_BUFFER_len(first)} : (kv_tls_bytes){NULL, 0};
}

// MARK: Certificates

static X509 *parse(const uint8_t *bytes, size_t count) { return d2i_X509(NULL, &bytes, (long)count); }

// Sessions share the thread's queue of errors, so it must be left empty.
static void release(X509 *certificate) {
    X509_free(certificate);
    ERR_clear_error();
}

// Releases the certificate, which may be NULL.
static size_t last_common_name(X509 *certificate, int names_max, uint8_t *name, size_t room) {
    const X509_NAME *subject = certificate ? X509_get_subject_name(certificate) : NULL;
    int last = -1, names = 0;
    for (int next; subject && (next = X509_NAME_get_index_by_NID(subject, NID_commonName, last)) >= 0; names++) {
        last = next;
    }
    uint8_t *utf8 = NULL;
    int length = names == 0 || names > names_max
                     ? 0
                     : ASN1_STRING_to_UTF8(&utf8, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, last)));
    size_t count = length > 0 && (size_t)length <= room ? (size_t)length : 0;
    if (count > 0) memcpy(name, utf8, count);
    OPENSSL_free(utf8);
    release(certificate);
    return count;
}

size_t kv_tls_peer_common_name(const kv_tls *session, uint8_t *name, size_t room) {
    return last_common_name(SSL_get_peer_certificate(session->ssl), INT_MAX, name, room);
}

size_t kv_tls_certificate_only_name(const uint8_t *certificate, size_t count, uint8_t *name, size_t room) {
    return last_common_name(parse(certificate, count), 1, name, room);
}

kv_tls_usages kv_tls_certificate_usages(const uint8_t *certificate, size_t count) {
    X509 *parsed = parse(certificate, count);
    uint32_t usages = parsed ? X509_get_extended_key_usage(parsed) : UINT32_MAX;
    release(parsed);
    // A handshake does not accept anyExtendedKeyUsage for either purpose.
    return (kv_tls_usages){usages & XKU_SSL_SERVER, usages & XKU_SSL_CLIENT};
}

bool kv_tls_certificate_belongs(const uint8_t *certificate, size_t count, const uint8_t *authority,
                                size_t authority_count) {
    X509 *own = parse(certificate, count), *other = parse(authority, authority_count);
    bool belongs = false;
    if (own && other) {
        const X509_NAME *issuer = X509_get_issuer_name(own);
        belongs = ASN1_STRING_cmp(X509_get0_pubkey_bitstr(own), X509_get0_pubkey_bitstr(other)) == 0 ||
                  (X509_NAME_cmp(issuer, X509_get_subject_name(own)) != 0 &&
                   X509_NAME_cmp(issuer, X509_get_subject_name(other)) == 0);
    }
    release(own);
    release(other);
    return belongs;
}

bool kv_tls_certificate_has_same_owner(const uint8_t *one, size_t one_count, const uint8_t *other, size_t other_count) {
    X509 *first = parse(one, one_count), *second = parse(other, other_count);
    bool is_same = first && second && X509_subject_name_cmp(first, second) == 0 &&
                   ASN1_STRING_cmp(X509_get0_pubkey_bitstr(first), X509_get0_pubkey_bitstr(second)) == 0;
    release(first);
    release(second);
    return is_same;
}
