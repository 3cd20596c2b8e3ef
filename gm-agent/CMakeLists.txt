quorate_library(quorate_gm LINK quorate_proto_gikev2 PkgConfig::UV PkgConfig::MNL PkgConfig::NFTNL PkgConfig::JANSSON)
quorate_program(gm-agent SBINDIR SOURCES main.c LINK quorate_gm)
