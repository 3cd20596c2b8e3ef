add_compile_options(-Wconversion)

quorate_library(quorate_proto_wire DIRS wire LINK quorate_base)
quorate_library(quorate_proto_crypto DIRS crypto LINK quorate_proto_wire PkgConfig::CRYPTO ${CMAKE_DL_LIBS})
quorate_library(quorate_proto_ike DIRS ike LINK quorate_proto_wire quorate_proto_crypto)
quorate_library(quorate_proto_gdoi DIRS group gdoi LINK quorate_proto_ike)
quorate_library(quorate_proto_gikev2 DIRS ikev2 gikev2 LINK quorate_proto_gdoi)
quorate_library(quorate_proto_coop DIRS coop LINK quorate_proto_ike)
