/* version.h - the version of this release.
 *
 * Include it only from source files, so that a new version recompiles few of them.
 * tests/tidy/version.sh checks the other places that state the version. */
#ifndef BASE_VERSION_H
#define BASE_VERSION_H

/* For JSON, metrics, logs and IOS-style output. */
#define QUORATE_VERSION "0.7.0"
/* For wire formats: major, minor and patch. */
#define QUORATE_VERSION_OCTETS 0, 7, 0

/* What --version prints: "VERSION (commit 1a2b3c4d5e6f)". tools/cmake/version.cmake generates the definition.
 * Only the programs link it, so that a new commit does not relink the tests. */
extern const char version_text[];

#endif
