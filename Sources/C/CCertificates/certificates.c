#include "CCertificates.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>

// The host's openssl.cnf could name provider modules, which a program with a static libcrypto must not load.
static bool start(void) { return OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL) == 1; }

// Without this callback, OpenSSL would ask on the terminal for the passphrase of an encrypted key.
static int no_passphrase(char *buffer, int size, int is_writing, void *context) {
    (void)buffer, (void)size, (void)is_writing, (void)context;
    return -1;
}

static X509 *read_certificate(const char *text) {
    BIO *input = start() ? BIO_new_mem_buf(text, -1) : NULL;
    X509 *certificate = input ? PEM_read_bio_X509(input, NULL, no_passphrase, NULL) : NULL;
    BIO_free(input);
    return certificate;
}

static EVP_PKEY *read_key(const char *text) {
    BIO *input = start() ? BIO_new_mem_buf(text, -1) : NULL;
    EVP_PKEY *key = input ? PEM_read_bio_PrivateKey(input, NULL, no_passphrase, NULL) : NULL;
    BIO_free(input);
    return key;
}

static char *copy_text(BIO *output) {
    char *bytes;
    long count = BIO_get_mem_data(output, &bytes);
    return count > 0 ? strndup(bytes, (size_t)count) : NULL;
}

char *kv_key_create(void) {
    EVP_PKEY *key = start() ? EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256") : NULL;
    BIO *output = key ? BIO_new(BIO_s_mem()) : NULL;
    char *text = output && PEM_write_bio_PrivateKey(output, key, NULL, NULL, 0, NULL, NULL) ? copy_text(output) : NULL;
    BIO_free(output);
    EVP_PKEY_free(key);
    ERR_clear_error();
    return text;
}

// MARK: Issuing

/// Returns an unsigned certificate without extensions.
static X509 *draft(const char *common_name, EVP_PKEY *key) {
    X509 *certificate = key ? X509_new() : NULL;
    if (certificate && X509_set_version(certificate, X509_VERSION_3) && X509_set_pubkey(certificate, key) &&
        X509_NAME_add_entry_by_NID(X509_get_subject_name(certificate), NID_commonName, MBSTRING_UTF8,
                                   (const unsigned char *)common_name, -1, -1, 0)) {
        return certificate;
    }
    X509_free(certificate);
    return NULL;
}

static bool add_extension(X509 *certificate, X509 *issuer, int kind, const char *value) {
    X509V3_CTX context = {0};
    X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_nconf_nid(NULL, &context, kind, value);
    bool is_added = extension && X509_add_ext(certificate, extension, -1);
    X509_EXTENSION_free(extension);
    return is_added;
}

static bool add_name(GENERAL_NAMES *list, const char *text) {
    ASN1_OCTET_STRING *address = a2i_IPADDRESS(text);
    GENERAL_NAME *name = a2i_GENERAL_NAME(NULL, NULL, NULL, address ? GEN_IPADD : GEN_DNS, text, 0);
    ASN1_OCTET_STRING_free(address);
    if (name && sk_GENERAL_NAME_push(list, name) > 0) return true;
    GENERAL_NAME_free(name);
    return false;
}

static bool add_names(X509 *certificate, const char *names) {
    GENERAL_NAMES *list = GENERAL_NAMES_new();
    char *copy = strdup(names), *rest = copy;
    bool is_added = list && copy;
    while (is_added && rest) is_added = add_name(list, strsep(&rest, " "));
    is_added = is_added && X509_add1_ext_i2d(certificate, NID_subject_alt_name, list, 0, X509V3_ADD_DEFAULT) == 1;
    free(copy);
    GENERAL_NAMES_free(list);
    return is_added;
}

/// Gives the certificate a random serial number and its dates, signs it, and returns its text.
static char *sign(X509 *certificate, kv_validity validity, X509 *issuer, EVP_PKEY *issuer_key) {
    // RFC 5280 allows 20 bytes, and the highest bit is the sign.
    enum { SERIAL_BITS = 159 };
    BIGNUM *serial = BN_new();
    BIO *output = BIO_new(BIO_s_mem());
    bool is_signed = serial && output && BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) &&
                     BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) &&
                     ASN1_TIME_set(X509_getm_notBefore(certificate), (time_t)validity.begins) &&
                     ASN1_TIME_set(X509_getm_notAfter(certificate), (time_t)validity.ends) &&
                     X509_set_issuer_name(certificate, X509_get_subject_name(issuer)) &&
                     X509_sign(certificate, issuer_key, EVP_sha256()) > 0 && PEM_write_bio_X509(output, certificate);
    char *text = is_signed ? copy_text(output) : NULL;
    BIO_free(output);
    BN_free(serial);
    return text;
}

char *kv_certificate_create_authority(const char *common_name, const char *key_text, kv_validity validity) {
    EVP_PKEY *key = read_key(key_text);
    X509 *own = draft(common_name, key);
    bool is_complete = own && add_extension(own, own, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
                       add_extension(own, own, NID_key_usage, "critical,keyCertSign,cRLSign") &&
                       add_extension(own, own, NID_subject_key_identifier, "hash");
    char *text = is_complete ? sign(own, validity, own, key) : NULL;
    X509_free(own);
    EVP_PKEY_free(key);
    ERR_clear_error();
    return text;
}

char *kv_certificate_extend_authority(const char *authority, const char *key_text, kv_validity validity) {
    EVP_PKEY *key = read_key(key_text);
    X509 *own = read_certificate(authority);
    char *text = key && own && X509_check_private_key(own, key) == 1 ? sign(own, validity, own, key) : NULL;
    X509_free(own);
    EVP_PKEY_free(key);
    ERR_clear_error();
    return text;
}

char *kv_certificate_issue(const char *common_name, const char *names, const char *key_text, kv_validity validity,
                           const char *authority, const char *authority_key) {
    EVP_PKEY *key = read_key(key_text), *issuer_key = read_key(authority_key);
    X509 *own = draft(common_name, key), *issuer = read_certificate(authority);
    // The authority's key identifier omits the serial number, so that it also matches an extended CA certificate.
    bool is_complete = own && issuer && issuer_key && X509_check_private_key(issuer, issuer_key) == 1 &&
                       add_extension(own, issuer, NID_basic_constraints, "critical,CA:FALSE") &&
                       add_extension(own, issuer, NID_key_usage, "critical,digitalSignature") &&
                       add_extension(own, issuer, NID_ext_key_usage, "serverAuth,clientAuth") &&
                       add_extension(own, issuer, NID_subject_key_identifier, "hash") &&
                       add_extension(own, issuer, NID_authority_key_identifier, "keyid:always") &&
                       add_names(own, names);
    char *text = is_complete ? sign(own, validity, issuer, issuer_key) : NULL;
    X509_free(issuer);
    X509_free(own);
    EVP_PKEY_free(issuer_key);
    EVP_PKEY_free(key);
    ERR_clear_error();
    return text;
}

// MARK: Reading

static bool read_time(const ASN1_TIME *time, int64_t *seconds) {
    struct tm parts;
    if (!ASN1_TIME_to_tm(time, &parts)) return false;
    *seconds = timegm(&parts);
    return true;
}

bool kv_certificate_read_validity(const char *text, kv_validity *validity) {
    X509 *certificate = read_certificate(text);
    bool is_read = certificate && read_time(X509_get0_notBefore(certificate), &validity->begins) &&
                   read_time(X509_get0_notAfter(certificate), &validity->ends);
    X509_free(certificate);
    ERR_clear_error();
    return is_read;
}

bool kv_certificate_has_key(const char *text, const char *key_text) {
    X509 *certificate = read_certificate(text);
    EVP_PKEY *key = read_key(key_text);
    bool matches = certificate && key && X509_check_private_key(certificate, key) == 1;
    EVP_PKEY_free(key);
    X509_free(certificate);
    ERR_clear_error();
    return matches;
}

bool kv_certificate_is_issued_by(const char *text, const char *authority) {
    X509 *certificate = read_certificate(text), *issuer = read_certificate(authority);
    bool is_issued = certificate && issuer && X509_check_issued(issuer, certificate) == X509_V_OK &&
                     X509_verify(certificate, X509_get0_pubkey(issuer)) == 1;
    X509_free(issuer);
    X509_free(certificate);
    ERR_clear_error();
    return is_issued;
}
