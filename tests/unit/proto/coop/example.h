/* example.h - the worked example of docs/protocols/announcements.md. */
#ifndef TESTS_UNIT_PROTO_COOP_EXAMPLE_H
#define TESTS_UNIT_PROTO_COOP_EXAMPLE_H

#define EXAMPLE_HEAD                                                                                         \
    "12016400 00000007 00000000000000000000ffff0a010b02 00000000000000000000ffff0a010b02 000000671b845990 "  \
    "000000000000002a "                                                                                      \
    "1122334455667788 0b040000 00000d05"
#define EXAMPLE_PEERS "0006 01 00 00000024 01000000 00000000000000000000ffff0a010c02 4b020100 0000000c"
#define EXAMPLE_MEMBERS "0004 01 00 00000020 02000001 0000000000000029 0c 00 0350 0a010d02 00000005"
#define EXAMPLE_ANNOUNCEMENT EXAMPLE_HEAD EXAMPLE_PEERS EXAMPLE_MEMBERS
#define EXAMPLE_PART                                                                                         \
    "51414e4e 01000001 a0a1a2a3a4a5a6a7 00000007 00000001 0000008c 00000000" EXAMPLE_ANNOUNCEMENT

/* That part in a datagram (Carrier). */
#define EXAMPLE_DATAGRAM                                                                                     \
    "8081828384858687909192939495969708100501010203040000010cf8ed054c43b874faaa300bc269538e5cdeac9032312145" \
    "94709e7d13bf032cc6"                                                                                     \
    "5f97ac694c71cbe598dc81ae3280e43adfa20e77990bcf9f26bba2901893e9a67998ddb0b1060022f0fe5ed3dff4d34c4d625c" \
    "87b8e6b1685b6f21fb"                                                                                     \
    "4a721f891fb7a64a6dfe36a495c161556af4330f2c41755b39c3044ad8eda707e290bb2f33a9bac0334157e5c8cf186d2af2a3" \
    "05d3549b201374ef08"                                                                                     \
    "c6934dae3b158fda0fb27ef11d3585e2e48313715b4622db0916880c3b4112cf1ae05157cd54f969e16e5429360310a76a88d6" \
    "9de32da92b1973071a"                                                                                     \
    "8242837768fd08b81adbc2632d412a7d0f1d4594a0a1be36c79df8a1"

#endif
