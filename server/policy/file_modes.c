#include "server/policy/file_modes.h"

struct file_modes file_modes_raise(struct policy *file, const struct policy *current, json_t *findings)
{
    static const char *const names[] = {"encrypt", "passive", "receive-only"};
    struct file_modes modes = {};
    for (size_t i = 0; i < file->group_count; i++) {
        struct group_config *group = &file->groups[i];
        const struct group_config *before = policy_find_group(current, &group->identity);
        if (before == NULL)
            before = policy_find_group_named(current, group->name);
        modes.stated[i] = group->mode;
        if (before == NULL || group->mode <= before->mode) /* A greater value protects less. */
            continue;
        if (findings != NULL)
            json_array_append_new(
                findings, json_sprintf("group %s: mode %s in the file is ignored, and the group stays in "
                                       "%s mode; to lower it, use ksctl policy mode",
                                       group->name, names[group->mode], names[before->mode]));
        group->mode = before->mode;
    }
    return modes;
}

void file_modes_restore(struct policy *file, const struct file_modes *modes)
{
    for (size_t i = 0; i < file->group_count; i++)
        file->groups[i].mode = modes->stated[i];
}
