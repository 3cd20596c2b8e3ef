/* secret_path.h - the value of a setting that names a secret's file. Users sometimes paste the secret itself there,
 * so a message repeats the value only if the file system shows that it is a path. */
#ifndef BASE_SECRET_PATH_H
#define BASE_SECRET_PATH_H

/* What messages show in place of such a value. */
extern const char secret_path_hidden[];

/* Returns value if it names a file or begins with an existing directory other than the root, and otherwise
 * secret_path_hidden. Preserves errno. Never use it on a value from a remote user, who could probe for files. */
const char *secret_path_text(const char *value);

#endif
