/* render_feature.c - 'show crypto gdoi feature [NAME]': of which version each key server and member is, and whether it can do what is
 * named. A member that tells no version is of another make: it can do what RFC 6407 asks of all. */
#include "base/text/gdoi_features.h"
#include "tools/ksctl/ksctl.h"

static void put_row(FILE *out, const char *id, const char *version, bool supported)
{
    fprintf(out, "        %-16s %-14s %s\n", id, version, supported ? "Yes" : "No");
}

static void put_group(FILE *out, const struct shown *shown, const json_t *entry,
                      const struct gdoi_feature *feature)
{
    size_t i;
    json_t *one;
    fprintf(out, "Group Name: %s\n", text_at(entry, "group.name"));
    fprintf(out, "    Key Server ID       Version   Feature Supported\n");
    json_array_foreach(value_at(shown->cluster, "nodes"), i, one)
        put_row(out, text_at(one, "address"), node_version(one),
                feature == NULL || (feature->level != 0 && number_at(one, "level") >= feature->level));
    fprintf(out, "\n    Group Member ID     Version   Feature Supported\n");
    json_array_foreach(value_at(entry, "members.members"), i, one)
    {
        bool ours = is_there(one, "version");
        put_row(out, text_at(one, "identity"), ours ? text_at(one, "version") : "0.0.0",
                gdoi_feature_is_supported(feature, ours));
    }
}

void render_feature(FILE *out, const struct shown *shown)
{
    size_t i;
    json_t *entry;
    const struct gdoi_feature *feature = gdoi_feature_find(shown->word);
    if (feature != NULL)
        fprintf(out, "Feature: %s, %s\n\n", feature->name, feature->what);
    json_array_foreach(shown->groups, i, entry)
    {
        fputs(i > 0 ? "\n" : "", out);
        put_group(out, shown, entry, feature);
    }
}
