/* numbers.h - numbers on the wire: IANA registries of ISAKMP, IKEv1, the IPsec DOI and GDOI
 * (RFC 2407, 2408, 2409, 6407 8, 8052 4, 8263 8). Names for printing are in numbers.c, from numbers.def. */
#ifndef PROTO_WIRE_NUMBERS_H
#define PROTO_WIRE_NUMBERS_H

#include <stdint.h>

enum {
    GDOI_PORT = 848,
    IKE_PORT = 500,
    NATT_PORT = 4500,
    DOI_ISAKMP = 0,
    DOI_IPSEC = 1,
    DOI_GDOI = 2,
    SITUATION_GDOI = 0,
    SITUATION_IDENTITY_ONLY = 1,
    ISAKMP_VERSION = 0x10,
    ISAKMP_FLAG_ENCRYPTED = 0x01,
    ISAKMP_FLAG_COMMIT = 0x02,
    ISAKMP_FLAG_AUTH_ONLY = 0x04,
};

enum exchange_type {
    EXCHANGE_MAIN = 2,
    EXCHANGE_AUTH_ONLY = 3,
    EXCHANGE_AGGRESSIVE = 4,
    EXCHANGE_INFORMATIONAL = 5,
    EXCHANGE_PULL = 32,
    EXCHANGE_PUSH = 33,
    EXCHANGE_PUSH_ACK = 35,
    EXCHANGE_SUCCESSOR = 248, /* private use; see proto/gdoi/lineage_message.h */
};

enum payload_type {
    PAYLOAD_NONE = 0,
    PAYLOAD_SA = 1,
    PAYLOAD_PROPOSAL = 2,
    PAYLOAD_TRANSFORM = 3,
    PAYLOAD_KE = 4,
    PAYLOAD_ID = 5,
    PAYLOAD_CERT = 6,
    PAYLOAD_CERTREQ = 7,
    PAYLOAD_HASH = 8,
    PAYLOAD_SIG = 9,
    PAYLOAD_NONCE = 10,
    PAYLOAD_NOTIFY = 11,
    PAYLOAD_DELETE = 12,
    PAYLOAD_VENDOR = 13,
    PAYLOAD_SAK = 15,
    PAYLOAD_SAT = 16,
    PAYLOAD_KD = 17,
    PAYLOAD_SEQ = 18,
    PAYLOAD_POP = 19,
    PAYLOAD_NATD = 20,
    PAYLOAD_NATOA = 21,
    PAYLOAD_GAP = 22,
    PAYLOAD_FRAGMENT = 132,
};

enum id_type : uint8_t {
    ID_IPV4_ADDR = 1,
    ID_FQDN = 2,
    ID_USER_FQDN = 3,
    ID_IPV4_ADDR_SUBNET = 4,
    ID_IPV6_ADDR = 5,
    ID_IPV6_ADDR_SUBNET = 6,
    ID_IPV4_ADDR_RANGE = 7,
    ID_IPV6_ADDR_RANGE = 8,
    ID_DER_ASN1_DN = 9,
    ID_DER_ASN1_GN = 10,
    ID_KEY_ID = 11,
    ID_LIST = 12,
    ID_OID = 13,
};

/* Of CERT and CERTREQ payloads, RFC 2408 3.9: X.509 certificates for signatures, as DER. */
enum cert_encoding : uint8_t { CERT_ENCODING_X509_SIGNATURE = 4 };

/* Phase-1 attributes, RFC 2409 appendix A. */
enum ike_attribute {
    IKE_ATTR_ENCRYPTION = 1,
    IKE_ATTR_HASH = 2,
    IKE_ATTR_AUTH = 3,
    IKE_ATTR_GROUP = 4,
    IKE_ATTR_LIFE_TYPE = 11,
    IKE_ATTR_LIFE_DURATION = 12,
    IKE_ATTR_PRF = 13,
    IKE_ATTR_KEY_LENGTH = 14,
};
enum ike_encryption { IKE_ENC_DES = 1, IKE_ENC_3DES = 5, IKE_ENC_AES = 7 };
enum ike_hash {
    IKE_HASH_MD5 = 1,
    IKE_HASH_SHA1 = 2,
    IKE_HASH_SHA256 = 4,
    IKE_HASH_SHA384 = 5,
    IKE_HASH_SHA512 = 6
};
enum ike_auth : uint16_t { IKE_AUTH_PSK = 1, IKE_AUTH_RSA_SIG = 3, IKE_AUTH_ECDSA_256 = 9, IKE_AUTH_ECDSA_384 = 10 };
enum ike_group : uint16_t {
    IKE_GROUP_MODP1024 = 2,
    IKE_GROUP_MODP1536 = 5,
    IKE_GROUP_MODP2048 = 14,
    IKE_GROUP_MODP3072 = 15,
    IKE_GROUP_MODP4096 = 16,
    IKE_GROUP_ECP256 = 19,
    IKE_GROUP_ECP384 = 20,
    IKE_GROUP_ECP521 = 21,
};
enum { LIFE_SECONDS = 1, LIFE_KILOBYTES = 2, PROTO_ISAKMP = 1, TRANSFORM_KEY_IKE = 1 };

/* GDOI: SAK (RFC 6407 5.3), GAP (5.4), SAT (5.5), KD (5.6), Delete (5.9). */
enum kek_attribute {
    KEK_ATTR_MANAGEMENT = 1,
    KEK_ATTR_ALGORITHM = 2,
    KEK_ATTR_KEY_LENGTH = 3,
    KEK_ATTR_LIFETIME = 4,
    KEK_ATTR_SIG_HASH = 5,
    KEK_ATTR_SIG_ALGORITHM = 6,
    KEK_ATTR_SIG_KEY_LENGTH = 7,
    KEK_ATTR_ACK_REQUESTED = 9, /* RFC 8263 3 */
};
enum kek_algorithm : uint16_t { KEK_ALG_DES = 1, KEK_ALG_3DES = 2, KEK_ALG_AES = 3 };
enum sig_hash : uint16_t {
    SIG_HASH_MD5 = 1,
    SIG_HASH_SHA1 = 2,
    SIG_HASH_SHA256 = 3,
    SIG_HASH_SHA384 = 4,
    SIG_HASH_SHA512 = 5
};
enum sig_algorithm {
    SIG_ALG_RSA = 1,
    SIG_ALG_DSS = 2,
    SIG_ALG_ECDSS = 3,
    SIG_ALG_ECDSA_256 = 4,
    SIG_ALG_ECDSA_384 = 5,
    SIG_ALG_ECDSA_521 = 6,
};
enum kek_ack {
    KEK_ACK_NONE = 0,
    KEK_ACK_SHA256 = 1,
    LKH_ACK_SHA256 = 2,
    KEK_ACK_SHA512 = 3,
    LKH_ACK_SHA512 = 4
};
enum gap_attribute { GAP_ACTIVATION_DELAY = 1, GAP_DEACTIVATION_DELAY = 2, GAP_SENDER_ID_REQUEST = 3 };
enum {
    SAT_ATTR_PRIVATE_MIN = 32001,
    SAT_ATTR_PRIVATE_MAX = 32767,
    SAT_ATTR_REPLAY_DEFAULT = 32301,
    SAT_ATTR_ENTRIES = 32302, /* the next one, where replay protection has this by configuration */
    SAT_ATTR_MODE = 32304,    /* likewise */
    SAT_ATTR_DELAYS = 32306,  /* likewise */
    SAT_ATTR_TEK_REPLAY = 32308, /* likewise */
};
enum sat_protocol { SAT_ESP = 1, SAT_AH = 2 };
enum esp_transform : uint8_t {
    ESP_DES = 2,
    ESP_3DES = 3,
    ESP_AES_CBC = 12,
    ESP_AES_CTR = 13,
    ESP_AES_GCM_8 = 18,
    ESP_AES_GCM_12 = 19,
    ESP_AES_GCM_16 = 20,
    ESP_NULL_AES_GMAC = 23,
};
enum sat_attribute {
    SAT_ATTR_LIFE_TYPE = 1,
    SAT_ATTR_LIFE_DURATION = 2,
    SAT_ATTR_GROUP_DESCRIPTION = 3,
    SAT_ATTR_ENCAPSULATION = 4,
    SAT_ATTR_AUTH = 5,
    SAT_ATTR_KEY_LENGTH = 6,
    SAT_ATTR_ESN = 11,
    SAT_ATTR_ADDRESS_PRESERVATION = 14,
    SAT_ATTR_DIRECTION = 15,
};
enum { ENCAP_TUNNEL = 1, ENCAP_TRANSPORT = 2 };
enum auth_algorithm : uint16_t {
    AUTH_NONE = 0,
    AUTH_HMAC_MD5 = 1,
    AUTH_HMAC_SHA1 = 2,
    AUTH_HMAC_SHA256 = 5,
    AUTH_HMAC_SHA384 = 6,
    AUTH_HMAC_SHA512 = 7
};
enum { PRESERVE_NONE = 1, PRESERVE_SOURCE = 2, PRESERVE_DESTINATION = 3, PRESERVE_BOTH = 4 };
enum { DIRECTION_SENDER_ONLY = 1, DIRECTION_RECEIVER_ONLY = 2, DIRECTION_SYMMETRIC = 3 };
enum kd_type { KD_TEK = 1, KD_KEK = 2, KD_LKH = 3, KD_SID = 4 };
enum { TEK_ALGORITHM_KEY = 1, TEK_INTEGRITY_KEY = 2, TEK_SOURCE_AUTH_KEY = 3 };
enum { KEK_ALGORITHM_KEY = 1, SIG_ALGORITHM_KEY = 2 };
enum { SID_NUMBER_OF_BITS = 1, SID_VALUE = 2 };
enum { KEK_SPI_LEN = 16, TEK_SPI_LEN = 4 };

/* Notify types, RFC 2408 3.14.1, RFC 2407 4.6.3, RFC 3706. */
enum notify_type {
    NOTIFY_INVALID_PAYLOAD_TYPE = 1,
    NOTIFY_DOI_NOT_SUPPORTED = 2,
    NOTIFY_SITUATION_NOT_SUPPORTED = 3,
    NOTIFY_INVALID_COOKIE = 4,
    NOTIFY_INVALID_MAJOR_VERSION = 5,
    NOTIFY_INVALID_MINOR_VERSION = 6,
    NOTIFY_INVALID_EXCHANGE_TYPE = 7,
    NOTIFY_INVALID_FLAGS = 8,
    NOTIFY_INVALID_MESSAGE_ID = 9,
    NOTIFY_INVALID_PROTOCOL_ID = 10,
    NOTIFY_INVALID_SPI = 11,
    NOTIFY_INVALID_TRANSFORM_ID = 12,
    NOTIFY_ATTRIBUTES_NOT_SUPPORTED = 13,
    NOTIFY_NO_PROPOSAL_CHOSEN = 14,
    NOTIFY_BAD_PROPOSAL_SYNTAX = 15,
    NOTIFY_PAYLOAD_MALFORMED = 16,
    NOTIFY_INVALID_KEY_INFORMATION = 17,
    NOTIFY_INVALID_ID_INFORMATION = 18,
    NOTIFY_INVALID_CERTIFICATE = 20,
    NOTIFY_INVALID_CERT_AUTHORITY = 22,
    NOTIFY_INVALID_HASH_INFORMATION = 23,
    NOTIFY_AUTHENTICATION_FAILED = 24,
    NOTIFY_INVALID_SIGNATURE = 25,
    NOTIFY_UNEQUAL_PAYLOAD_LENGTHS = 30,
    NOTIFY_RESPONDER_LIFETIME = 24576,
    NOTIFY_INITIAL_CONTACT = 24578,
    NOTIFY_POLICY_REFUSED = 33616, /* ours, of the private status types (proto/group/quarantine.h) */
    NOTIFY_MEMBER_REPORT = 33617,  /* likewise (proto/group/member_report.h) */
    NOTIFY_REPORT_ANSWER = 33618,
    NOTIFY_ANNOUNCEMENT = 33619, /* between key servers (proto/coop) */
    NOTIFY_DPD_R_U_THERE = 36136,
    NOTIFY_DPD_R_U_THERE_ACK = 36137,
};

/* Names for log lines and JSON, "?" for numbers without one. Static text. */
const char *exchange_name(uint8_t type);
const char *payload_name(uint8_t type);
const char *notify_name(uint16_t type);
const char *id_type_name(uint8_t type);

#endif
