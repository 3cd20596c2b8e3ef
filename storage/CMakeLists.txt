quorate_library(quorate_storage LINK quorate_proto_gikev2 PkgConfig::LMDB)
