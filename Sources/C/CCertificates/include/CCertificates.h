// ECDSA P-256 keys and X.509 certificates from the system's libcrypto, as PEM text.
//
// This header hides OpenSSL's types from Swift, because the BoringSSL in NIOSSL has types of the same names.
// A function that returns text returns NULL if it fails. The caller frees the text.
#pragma once

#include <stdbool.h>
#include <stdint.h>

/// In seconds since 1970.
typedef struct {
    int64_t begins;
    int64_t ends;
} kv_validity;

/// Returns a new private key.
char *kv_key_create(void);

/// Returns a self-signed certificate for a CA that can sign only end entities.
char *kv_certificate_create_authority(const char *common_name, const char *key, kv_validity validity);

/// Returns the CA's certificate with another validity. Both versions verify the same certificates.
char *kv_certificate_extend_authority(const char *authority, const char *key, kv_validity validity);

/// Returns a certificate for both ends of a TLS connection.
///
/// `names` lists DNS names and IP addresses, separated by spaces.
char *kv_certificate_issue(const char *common_name, const char *names, const char *key, kv_validity validity,
                           const char *authority, const char *authority_key);

/// Returns false if the text is not a certificate.
bool kv_certificate_read_validity(const char *certificate, kv_validity *validity);

bool kv_certificate_has_key(const char *certificate, const char *key);

/// Checks the issuer's name and the signature, but no dates.
bool kv_certificate_is_issued_by(const char *certificate, const char *authority);
