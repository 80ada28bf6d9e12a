/* tls_cert.c: generates the self-signed certificate that a server uses if it has no other, inspects
 * certificates, and explains why a peer's certificate was refused.
 *
 * Happy path: generate a new EC key and a certificate with the names of the host, both as PEM text
 * that the caller writes to files. A client that verifies the server trusts this specific
 * certificate. It is not a CA, so its key cannot sign a certificate for another server that the
 * client would accept.
 *
 * Failure modes: E_TLS if OpenSSL has no random numbers or memory, E_INVALID if a name is not
 * valid. Nothing is left to free. */
#include "protocol/base/check.h"
#include "protocol/base/cursor.h"
#include "protocol/wire/tls.h"
#include "protocol/wire/tls_impl.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <limits.h>
#include <stdio.h>
#include <string.h>

/* NAME_MAX_LEN: max bytes of a certificate's subject */
constexpr int DAYS_BEFORE = 1;
constexpr int DAYS_VALID = 3650;
constexpr int NAME_MAX_LEN = 64;

[[nodiscard]] static bool add_extension(X509 *cert, int nid, const char *value)
{
    X509V3_CTX ctx;
    X509V3_set_ctx_nodb(&ctx);
    X509V3_set_ctx(&ctx, cert, cert, nullptr, nullptr, 0);
    X509_EXTENSION *ext = X509V3_EXT_conf_nid(nullptr, &ctx, nid, value);
    bool ok = ext && X509_add_ext(cert, ext, -1) == 1;
    X509_EXTENSION_free(ext);
    return ok;
}

static bool is_plain_name(const char *name)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:";
    return name[0] && name[strspn(name, allowed)] == 0;
}

[[nodiscard]] static bool add_names(X509 *cert, const char *const *names, size_t n)
{
    LOCAL_BUF(list, 64 * 1024);
    for (size_t i = 0; i < n; i++) {
        ASN1_OCTET_STRING *address = a2i_IPADDRESS(names[i]);
        buf_printf(&list, "%s%s:%s", i ? "," : "", address ? "IP" : "DNS", names[i]);
        ASN1_OCTET_STRING_free(address);
    }
    ERR_clear_error();
    return !list.err && add_extension(cert, NID_subject_alt_name, buf_cstr(&list));
}

[[nodiscard]] static bool set_subject(X509 *cert, const char *name)
{
    X509_NAME *subject = X509_get_subject_name(cert);
    /* cutting is harmless: the certificate's alternative names contain the whole name */
    size_t len = strnlen(name, NAME_MAX_LEN);
    return X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_UTF8, (const unsigned char *)name,
                                      (int)len, -1, 0) == 1 &&
           X509_set_issuer_name(cert, subject) == 1;
}

[[nodiscard]] static bool fill_certificate(X509 *cert, EVP_PKEY *pkey, const char *const *names,
                                           size_t n, int64_t now, uint64_t serial)
{
    time_t from = (time_t)now;
    return X509_set_version(cert, X509_VERSION_3) == 1 &&
           ASN1_INTEGER_set_uint64(X509_get_serialNumber(cert), serial >> 1 | 1) == 1 &&
           X509_time_adj_ex(X509_getm_notBefore(cert), -DAYS_BEFORE, 0, &from) != nullptr &&
           X509_time_adj_ex(X509_getm_notAfter(cert), DAYS_VALID, 0, &from) != nullptr &&
           X509_set_pubkey(cert, pkey) == 1 && set_subject(cert, names[0]) &&
           add_names(cert, names, n) &&
           add_extension(cert, NID_basic_constraints, "critical,CA:FALSE") &&
           X509_sign(cert, pkey, EVP_sha256()) > 0;
}

int tls_self_signed(const char *const *names, size_t nnames, int64_t now, uint64_t serial,
                    struct buf *cert, struct buf *key, struct errmsg *em)
{
    CHECK(nnames > 0);
    for (size_t i = 0; i < nnames; i++) {
        if (!is_plain_name(names[i])) {
            return err_set(em, E_INVALID, "cannot generate a certificate for the name '%s'",
                           names[i]);
        }
    }
    ERR_clear_error();
    EVP_PKEY *pkey = EVP_EC_gen("P-256");
    X509 *x509 = X509_new();
    bool ok = pkey && x509 && fill_certificate(x509, pkey, names, nnames, now, serial);
    BIO *bio = ok ? BIO_new(BIO_s_mem()) : nullptr;
    ok = bio_drain(bio, bio && PEM_write_bio_X509(bio, x509) == 1, cert);
    bio = ok ? BIO_new(BIO_s_mem()) : nullptr;
    ok = bio_drain(
        bio, bio && PEM_write_bio_PrivateKey(bio, pkey, nullptr, nullptr, 0, nullptr, nullptr) == 1,
        key);
    X509_free(x509);
    EVP_PKEY_free(pkey);
    if (!ok) {
        ERR_clear_error();
        return err_set(em, E_TLS, "cannot generate a self-signed certificate");
    }
    return 0;
}

/* ---- texts of OpenSSL ---- */

bool bio_drain(BIO *bio, bool written, struct buf *to)
{
    char *text = nullptr;
    long n = bio && written ? BIO_get_mem_data(bio, &text) : 0;
    if (n > 0) {
        buf_bytes(to, text, (size_t)n);
    }
    BIO_free(bio);
    return n > 0 && !to->err;
}

BIO *bio_of_text(const char *pem)
{
    size_t n = strlen(pem);
    return n > INT_MAX ? nullptr : BIO_new_mem_buf(pem, (int)n);
}

X509 *bio_next_cert(BIO *bio)
{
    return bio ? PEM_read_bio_X509(bio, nullptr, bio_no_passphrase, nullptr) : nullptr;
}

int bio_no_passphrase(char *, int, int, void *)
{
    return 0;
}

/* ---- why a peer's certificate was refused ---- */

/* OpenSSL calls tls_explain (through tls.c) when it refuses a certificate. So the message for the
 * operator can name the certificate's subject, dates, issuer and names. The refusal itself cannot
 * be changed here. */

constexpr int LINE_MAX_BYTES = 400;

/* Copies the content of a memory BIO as one line, and frees the BIO. */
static void bio_take_line(BIO *bio, char *to, size_t size)
{
    char *text = nullptr;
    long n = bio ? BIO_get_mem_data(bio, &text) : 0;
    text_copy(to, size, text, n > 0 ? (size_t)n : 0, false);
    BIO_free(bio);
}

static void print_name(const X509_NAME *name, char *to, size_t size)
{
    BIO *bio = BIO_new(BIO_s_mem());
    if (bio) {
        X509_NAME_print_ex(bio, name, 0, XN_FLAG_RFC2253 & ~(unsigned long)ASN1_STRFLGS_ESC_MSB);
    }
    bio_take_line(bio, to, size);
}

static void print_time(const ASN1_TIME *time, char *to, size_t size)
{
    BIO *bio = BIO_new(BIO_s_mem());
    if (bio) {
        ASN1_TIME_print(bio, time);
    }
    bio_take_line(bio, to, size);
}

/* The names for which a certificate is valid, such as "DNS:db1, IP Address:10.0.0.1"; its subject
 * if it has none. */
static void print_alternative_names(X509 *cert, char *to, size_t size)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, nullptr, nullptr);
    BIO *bio = BIO_new(BIO_s_mem());
    for (int i = 0; bio && i < sk_GENERAL_NAME_num(names); i++) {
        if (i) {
            BIO_puts(bio, ", ");
        }
        GENERAL_NAME_print(bio, sk_GENERAL_NAME_value(names, i));
    }
    bio_take_line(bio, to, size);
    GENERAL_NAMES_free(names);
    if (!to[0]) {
        print_name(X509_get_subject_name(cert), to, size);
    }
}

void tls_explain(X509_STORE_CTX *store, const char *name, char *text, size_t size)
{
    int error = X509_STORE_CTX_get_error(store);
    X509 *cert = X509_STORE_CTX_get_current_cert(store);
    char subject[LINE_MAX_BYTES] = "";
    char other[LINE_MAX_BYTES] = "";
    if (!cert) {
        snprintf(text, size, "%s", X509_verify_cert_error_string(error));
        return;
    }
    print_name(X509_get_subject_name(cert), subject, sizeof(subject));
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        print_time(X509_get0_notAfter(cert), other, sizeof(other));
        snprintf(text, size, "the certificate '%s' has expired (%s)", subject, other);
        break;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        print_time(X509_get0_notBefore(cert), other, sizeof(other));
        snprintf(text, size, "the certificate '%s' is not valid before %s", subject, other);
        break;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        print_alternative_names(cert, other, sizeof(other));
        snprintf(text, size, "the certificate is not for '%s' but for: %s", name, other);
        break;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
        print_name(X509_get_issuer_name(cert), other, sizeof(other));
        snprintf(text, size, "the certificate '%s' is signed by an unknown CA ('%s')", subject,
                 other);
        break;
    default:
        snprintf(text, size, "the certificate '%s': %s", subject,
                 X509_verify_cert_error_string(error));
        break;
    }
}

/* ---- files of certificates ---- */

static X509 *read_cert_at(const char *pem, size_t index)
{
    BIO *bio = bio_of_text(pem);
    X509 *cert = bio_next_cert(bio);
    for (; cert && index; index--) {
        X509_free(cert);
        cert = bio_next_cert(bio);
    }
    BIO_free(bio);
    ERR_clear_error(); /* OpenSSL notes the end of the text as an error */
    return cert;
}

bool tls_cert_describe(const char *pem, size_t index, struct tls_cert_names *names)
{
    X509 *cert = read_cert_at(pem, index);
    if (!cert) {
        return false;
    }
    print_name(X509_get_subject_name(cert), names->subject, sizeof names->subject);
    print_name(X509_get_issuer_name(cert), names->issuer, sizeof names->issuer);
    names->self_signed = X509_self_signed(cert, 1) == 1;
    X509_free(cert);
    ERR_clear_error();
    return true;
}

int tls_cert_verify(const char *pem, const char *trusted, struct errmsg *em)
{
    char why[1024] = "invalid certificate";
    X509_STORE *store = X509_STORE_new();
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    BIO *bio = store ? bio_of_text(trusted) : nullptr;
    for (X509 *one; (one = bio_next_cert(bio)); X509_free(one)) {
        (void)X509_STORE_add_cert(store, one);
    }
    BIO_free(bio);
    X509 *cert = read_cert_at(pem, 0);
    bool ok = store && check && cert && X509_STORE_CTX_init(check, store, cert, nullptr) == 1;
    if (ok && X509_verify_cert(check) != 1) {
        tls_explain(check, nullptr, why, sizeof why);
        ok = false;
    }
    X509_STORE_CTX_free(check);
    X509_STORE_free(store);
    X509_free(cert);
    ERR_clear_error();
    return ok ? 0 : err_set(em, E_TLS, "%s", why);
}
