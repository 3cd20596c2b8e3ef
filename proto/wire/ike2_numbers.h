/* ike2_numbers.h - the IANA registries of IKEv2 (RFC 7296) and G-IKEv2 (RFC 9838). Identity types, DH groups
 * and cipher IDs have the same values as in numbers.h. */
#ifndef PROTO_WIRE_IKE2_NUMBERS_H
#define PROTO_WIRE_IKE2_NUMBERS_H

enum { IKE2_VERSION = 0x20, IKE2_FLAG_INITIATOR = 0x08, IKE2_FLAG_RESPONSE = 0x20, IKE2_CRITICAL = 0x80 };

enum { IKE2_NAT_PORT = 4500 };

enum ike2_exchange {
    IKE2_SA_INIT = 34,
    IKE2_AUTH = 35,
    IKE2_CREATE_CHILD_SA = 36,
    IKE2_INFORMATIONAL = 37,
    IKE2_GSA_AUTH = 39,
    IKE2_GSA_REGISTRATION = 40,
    IKE2_GSA_REKEY = 41,
    IKE2_GSA_INBAND_REKEY = 42,
};

enum ike2_payload_type {
    IKE2_PAYLOAD_SA = 33,
    IKE2_PAYLOAD_KE = 34,
    IKE2_PAYLOAD_IDI = 35,
    IKE2_PAYLOAD_IDR = 36,
    IKE2_PAYLOAD_CERT = 37,
    IKE2_PAYLOAD_CERTREQ = 38,
    IKE2_PAYLOAD_AUTH = 39,
    IKE2_PAYLOAD_NONCE = 40,
    IKE2_PAYLOAD_NOTIFY = 41,
    IKE2_PAYLOAD_DELETE = 42,
    IKE2_PAYLOAD_VENDOR = 43,
    IKE2_PAYLOAD_TSI = 44,
    IKE2_PAYLOAD_SK = 46,
    IKE2_PAYLOAD_IDG = 50,
    IKE2_PAYLOAD_GSA = 51,
    IKE2_PAYLOAD_KD = 52,
    IKE2_PAYLOAD_SKF = 53,
};

enum ike2_protocol { IKE2_PROTO_IKE = 1, IKE2_PROTO_ESP = 3, IKE2_PROTO_GIKE_UPDATE = 6 };

enum ike2_transform_type {
    IKE2_ENCR = 1,
    IKE2_PRF = 2,
    IKE2_INTEG = 3,
    IKE2_KE = 4,
    IKE2_SN = 5,
    IKE2_KWA = 13,
    IKE2_GCAUTH = 14,
};
enum { IKE2_ATTR_KEY_LENGTH = 14, IKE2_ATTR_SIGNATURE_ALGORITHM = 18 };
enum { IKE2_PRF_SHA256 = 5, IKE2_PRF_SHA384 = 6, IKE2_PRF_SHA512 = 7 };
enum { IKE2_INTEG_SHA1 = 2, IKE2_INTEG_SHA256 = 12, IKE2_INTEG_SHA384 = 13, IKE2_INTEG_SHA512 = 14 };
enum { IKE2_SN_SEQUENTIAL = 0, IKE2_SN_UNSPECIFIED = 2 };
enum { IKE2_KW_5649_128 = 1, IKE2_KW_5649_192 = 2, IKE2_KW_5649_256 = 3 };
enum { IKE2_GCAUTH_SIGNATURE = 2 };
enum { IKE2_AUTH_PSK = 2, IKE2_AUTH_SIGNATURE = 14 };
enum { IKE2_HASH_SHA256 = 2, IKE2_HASH_SHA384 = 3, IKE2_HASH_SHA512 = 4 }; /* RFC 7427 7 */
enum { IKE2_TS_IPV4 = 7, IKE2_TS_IPV6 = 8 };
enum { IKE2_PPK_ID_FIXED = 2 }; /* RFC 8784 5.1 */

enum { GSA_KEY_LIFETIME = 1, GSA_INITIAL_MESSAGE_ID = 2 };
enum { GWP_ATD = 1, GWP_DTD = 2, GWP_SENDER_ID_BITS = 3 };
enum { KEY_BAG_SA_KEY = 1 };
enum { MEMBER_BAG_WRAP_KEY = 1, MEMBER_BAG_AUTH_KEY = 2, MEMBER_BAG_SENDER_ID = 3 };

#define IKE2_NOTIFIES(X)                                                                                     \
    X(UNSUPPORTED_CRITICAL_PAYLOAD, 1)                                                                       \
    X(INVALID_IKE_SPI, 4)                                                                                    \
    X(INVALID_MAJOR_VERSION, 5)                                                                              \
    X(INVALID_SYNTAX, 7)                                                                                     \
    X(NO_PROPOSAL_CHOSEN, 14)                                                                                \
    X(INVALID_KE_PAYLOAD, 17)                                                                                \
    X(AUTHENTICATION_FAILED, 24)                                                                             \
    X(NO_ADDITIONAL_SAS, 35)                                                                                 \
    X(TEMPORARY_FAILURE, 43)                                                                                 \
    X(INVALID_GROUP_ID, 45)                                                                                  \
    X(AUTHORIZATION_FAILED, 46)                                                                              \
    X(REGISTRATION_FAILED, 49)                                                                               \
    X(NAT_DETECTION_SOURCE_IP, 16388)                                                                        \
    X(NAT_DETECTION_DESTINATION_IP, 16389)                                                                   \
    X(COOKIE, 16390)                                                                                         \
    X(USE_TRANSPORT_MODE, 16391)                                                                             \
    X(GROUP_SENDER, 16429)                                                                                   \
    X(FRAGMENTATION_SUPPORTED, 16430)                                                                        \
    X(SIGNATURE_HASH_ALGORITHMS, 16431)                                                                      \
    X(USE_PPK, 16435)                                                                                        \
    X(PPK_IDENTITY, 16436)                                                                                   \
    X(NO_PPK_AUTH, 16437)                                                                                    \
    /* Private status types, which other implementations ignore: docs/protocols/gikev2.md. */                \
    X(GROUP_TERMS, 49616)                                                                                    \
    X(MEMBER_REPORT, 49617)                                                                                  \
    X(REPORT_ANSWER, 49618)                                                                                  \
    X(POLICY_REFUSED, 49619)                                                                                 \
    X(SHUTTING_DOWN, 49620)                                                                                  \
    X(CONFIRM_KEYS, 49621)                                                                                   \
    X(VALID_TEKS, 49622)                                                                                     \
    X(TEK_REPLAY, 49624)

enum ike2_notify_type {
#define X(name, number) IKE2_N_##name = (number),
    IKE2_NOTIFIES(X)
#undef X
};
enum { IKE2_STATUS_MIN = 16384 }; /* Lower notification types are errors. */

#endif
