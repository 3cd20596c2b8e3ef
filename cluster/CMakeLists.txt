quorate_library(quorate_cluster LINK quorate_storage libraft ${CMAKE_DL_LIBS} PkgConfig::UV PkgConfig::SSL PkgConfig::CRYPTO)
