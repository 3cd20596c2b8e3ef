/* version.h - the version and source commit that --version prints, for example "0.1.0 (commit 1a2b3c4d5e6f)".
 *
 * cmake/version.cmake generates the definition. Only the programs link it, so that a new commit does not
 * relink the tests. Wire formats, JSON and IOS-style output use the numeric QUORATE_VERSION. */
#ifndef BASE_VERSION_H
#define BASE_VERSION_H

extern const char version_text[];

#endif
