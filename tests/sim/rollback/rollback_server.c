#include "tests/sim/rollback/rollback_sim.h"

/* Prints the server's view, for --trace. */
void server_tell(const struct server *s)
{
    uint64_t ids[RAFT_MEMBER_MAX];
    enum raft_member roles[RAFT_MEMBER_MAX];
    char voters[160] = "";
    size_t len = 0;
    for (size_t i = 0, count = raft_node_members(s->raft, ids, roles); i < count && len < sizeof(voters); i++)
        len += (size_t)snprintf(voters + len, sizeof(voters) - len, " %llu%s", (unsigned long long)ids[i],
                                roles[i] == MEMBER_VOTER ? "" : "(standby)");
    sim_tell(s, "%s%s: term %llu, last entry %llu, committed %llu; members%s", raft_node_role(s->raft),
             s->rolled_back ? " that forgot" : "", (unsigned long long)raft_node_term(s->raft),
             (unsigned long long)raft_node_last(s->raft), (unsigned long long)raft_node_commit(s->raft),
             voters);
}

static void must(const struct server *s, bool condition, const char *what)
{
    if (!condition)
        sim_fail(s->sim, what);
}

/* ---- The disk ---- */

/* Copies only the entries in use. */
void kept_copy(struct kept *to, const struct kept *from)
{
    memcpy(to, from, offsetof(struct kept, entries) + from->count * sizeof(from->entries[0]));
}

static struct write *new_write(struct server *s)
{
    must(s, s->write_count < WRITE_MAX, "more writes than a run can hold");
    uint64_t after = s->write_count > 0 ? s->writes[s->write_count - 1].done_ms : s->sim->now_ms;
    struct write *write = &s->writes[s->write_count++];
    *write = (struct write){.done_ms = after + sim_below(s->sim, s->sim->disk_ms + 1)};
    return write;
}

/* Completes the oldest write. Entries that have replaced its own have a later write. */
static void write_entries(struct server *s, const struct write *write)
{
    struct kept *d = &s->disk;
    uint64_t last = raft_node_write_last(s->raft, 0);
    for (uint64_t index = write->first; index < write->first + write->count && index <= last; index++) {
        const struct raft_node_entry *from = raft_node_entry(s->raft, index);
        if (from == NULL || index < d->first || index > d->first + d->count)
            return;
        must(s, index - d->first < LOG_MAX && from->data.len <= sizeof(d->entries[0].data),
             "a longer log than a run can hold");
        struct entry *to = &d->entries[index - d->first];
        d->count = (size_t)(index - d->first) + 1;
        *to = (struct entry){.term = from->term, .kind = from->kind, .len = from->data.len};
        memcpy(to->data, from->data.data, from->data.len);
    }
}

static void discard(struct kept *d, uint64_t up_to)
{
    size_t gone = up_to >= d->first ? (size_t)(up_to - d->first) + 1 : 0;
    gone = gone > d->count ? d->count : gone;
    memmove(d->entries, d->entries + gone, (d->count - gone) * sizeof(d->entries[0]));
    d->count -= gone;
    d->first += gone;
}

static void write_one(struct server *s, const struct write *write)
{
    struct kept *d = &s->disk;
    if (!write->own_snapshot && !write->install) {
        write_entries(s, write);
        return;
    }
    d->snapshot = write->meta;
    d->state = write->state;
    if (write->install) {
        d->count = 0;
        d->first = write->meta.index + 1;
    }
}

static void write_done(struct server *s)
{
    struct write write = s->writes[0];
    struct raft_node_update update;
    uint64_t now_ms = s->sim->now_ms;
    memmove(s->writes, s->writes + 1, --s->write_count * sizeof(s->writes[0]));
    write_one(s, &write);
    if (s->outgrown_ms == 0)
        s->outgrown_ms = now_ms;
    err_t err;
    if (write.install) {
        s->state = write.state;
        err = raft_node_installed(s->raft, now_ms, &update);
    } else if (write.own_snapshot) {
        s->snapshotting = false;
        err = raft_node_snapshot_done(s->raft, now_ms, &write.meta, TRAILING, &update);
        if (write.meta.index > TRAILING && s->disk.snapshot.index == write.meta.index)
            discard(&s->disk, write.meta.index - TRAILING);
    } else {
        err = raft_node_persisted(s->raft, now_ms, &update);
    }
    must(s, err == E_OK, "a write is not taken");
    server_take(s, &update);
    server_settle(s);
}

/* ---- Raft updates ---- */

void server_take(struct server *s, const struct raft_node_update *u)
{
    struct sim *sim = s->sim;
    if (u->term_changed) {
        s->disk.term = u->term;
        s->disk.vote = u->vote;
    }
    if (u->install) {
        struct write *write = new_write(s);
        write->install = true;
        write->meta = u->install_meta;
        memcpy(&write->state, u->install_stream.data, sizeof(write->state));
        sim->installs++;
    }
    if (u->first_index != 0) {
        struct write *write = new_write(s);
        write->first = u->first_index;
        write->count = u->entry_count;
    }
    for (size_t i = 0; i < u->message_count; i++)
        world_send(s, &u->messages[i]);
    if (!raft_node_is_leader(s->raft))
        return;
    uint64_t term = raft_node_term(s->raft);
    must(s, term < LOG_MAX, "more terms than a run can hold");
    must(s, sim->leader_of[term] == 0 || sim->leader_of[term] == s->id, "a term has two leaders");
    if (sim->leader_of[term] == 0)
        sim_tell(s, "leads in term %llu", (unsigned long long)term);
    sim->leader_of[term] = s->id;
}

/* Models promises_update_vote. */
static void judge(struct server *s)
{
    size_t silent = 0;
    for (unsigned i = 0; i < s->sim->count; i++)
        silent += i != s->at && !s->spoke[i];
    bool early = first_word_is_awaited(&s->word, s->sim->now_ms, silent) && s->sim->plant != PLANT_HASTY;
    bool ready = raft_node_leader(s->raft) != 0 && s->state.index >= raft_node_commit(s->raft);
    if (ready && s->state.address[s->id] == s->address)
        s->disk.home = s->address;
    bool moved = s->disk.home != s->address && raft_node_voters(s->raft) > 2;
    raft_node_abstain(s->raft, early || (moved && s->sim->plant != PLANT_MOVED));
}

static uint64_t chain(uint64_t hash, struct bytes data)
{
    for (size_t i = 0; i < data.len; i++)
        hash = (hash ^ data.data[i]) * 1099511628211u;
    return hash * 31 + data.len;
}

static void apply(struct server *s)
{
    while (raft_node_applicable(s->raft) > s->state.index) {
        uint64_t index = s->state.index + 1;
        const struct raft_node_entry *entry = raft_node_entry(s->raft, index);
        must(s, entry != NULL && index < LOG_MAX, "a committed entry is gone");
        bool change = entry->kind == ENTRY_CHANGE;
        s->state.index = index;
        s->state.hash = chain(s->state.hash + entry->term, entry->data);
        if (entry->kind == ENTRY_COMMAND && entry->data.len == sizeof(struct move)) {
            struct move move;
            memcpy(&move, entry->data.data, sizeof(move));
            s->state.address[move.id] = (uint8_t)move.address;
            judge(s);
        }
        s->sim->commits += s->sim->hash_at[index] == 0;
        if (s->sim->hash_at[index] == 0)
            s->sim->hash_at[index] = s->state.hash;
        must(s, s->sim->hash_at[index] == s->state.hash, "two servers applied different entries");
        struct raft_node_update update;
        if (change) {
            must(s, raft_node_applied(s->raft, s->sim->now_ms, index, &update) == E_OK,
                 "a change is not taken");
            server_take(s, &update);
        }
    }
}

void server_settle(struct server *s)
{
    struct snapshot_meta meta;
    apply(s);
    if (s->snapshotting || s->state.index < s->disk.snapshot.index + SNAPSHOT_EVERY ||
        raft_node_snapshot_meta(s->raft, s->state.index, &meta) != E_OK)
        return;
    struct write *write = new_write(s);
    write->own_snapshot = s->snapshotting = true;
    write->meta = meta;
    write->state = s->state;
}

/* ---- Promises ---- */

static void remember(struct server *s, uint64_t id, const struct promise *promise)
{
    if (promise->term != 0)
        promise_add(&s->remembered[id], promise);
}

static void compare(struct server *s, struct promise of_us)
{
    struct promise disk;
    if (s->rolled_back || of_us.term == 0)
        return;
    if (s->sim->plant == PLANT_ENTRIES)
        of_us.entry_term = of_us.entry_index = 0;
    raft_node_kept(s->raft, &disk);
    if (s->sim->plant == PLANT_VOTE && of_us.term >= disk.term) {
        of_us.term = disk.term;
        of_us.voted = false;
    }
    if (promise_is_kept(&of_us, &disk))
        return;
    must(s, s->has_copy, "an honest server is taken for one that forgot");
    s->rolled_back = true;
    sim_tell(s, "hears that it forgot");
    s->back_ms = s->sim->now_ms;
    s->sim->noticed += s != &s->sim->servers[s->sim->count];
    raft_node_silence(s->raft, s->sim->plant != PLANT_ANSWERS);
}

void server_hear(struct server *s, const struct letter *l)
{
    struct raft_node_update update;
    struct promise promise;
    if (l->sign) {
        unsigned from = l->from->at;
        s->introduced[from] = s->spoke[from] = true;
        s->heard_ms[from] = s->sim->now_ms;
        s->applied_there[from] = l->applied;
        remember(s, l->from->id, &l->own);
        compare(s, l->of_you);
        judge(s);
        return;
    }
    if (!s->introduced[l->from->at])
        return;
    struct bytes body = {l->body, l->len},
                 stream = {(const uint8_t *)&l->state, l->with_snapshot ? sizeof(l->state) : 0};
    raft_node_promised_by(s->raft, body, &promise);
    remember(s, l->from->id, &promise);
    err_t err = raft_node_receive(s->raft, s->sim->now_ms, l->from->id, body, stream, &update);
    if (err == E_LIMIT || err == E_CORRUPT)
        return;
    must(s, err == E_OK, "a message ends the core");
    server_take(s, &update);
    server_settle(s);
}

void server_step(struct server *s)
{
    struct raft_node_update update;
    uint64_t now_ms = s->sim->now_ms;
    while (s->up && s->write_count > 0 && s->writes[0].done_ms <= now_ms)
        write_done(s);
    if (!s->up)
        return;
    if (raft_node_deadline(s->raft) <= now_ms) {
        must(s, raft_node_timeout(s->raft, now_ms, &update) == E_OK, "a time-out ends the core");
        server_take(s, &update);
        server_settle(s);
    }
    if (s->sign_ms <= now_ms) {
        judge(s);
        s->sign_ms = now_ms + SIGN_MS;
        for (unsigned to = 0; to < s->sim->count; to++)
            world_sign(s, to);
    }
    if (s->keep_ms <= now_ms) {
        s->keep_ms = now_ms + KEEP_MS;
        memcpy(s->disk.remembered, s->remembered, sizeof(s->remembered));
    }
}

/* ---- Starts and crashes ---- */

void server_boot(struct server *s)
{
    struct raft_node_options options = {s->id, (uint32_t)sim_below(s->sim, UINT32_MAX), ELECTION_MS,
                                        ELECTION_MS / 5};
    struct kept *d = &s->disk;
    struct raft_node_update update;
    bool dropped = false;
    err_t err = raft_node_open(&s->raft, &options);
    if (err == E_OK && (d->count > 0 || d->snapshot.index > 0))
        err = raft_node_load_reset(s->raft, d->first);
    for (size_t i = 0; i < d->count && err == E_OK; i++) {
        struct raft_node_entry entry = {
            d->entries[i].term, d->entries[i].kind, {d->entries[i].data, d->entries[i].len}};
        err = raft_node_load(s->raft, d->first + i, &entry);
    }
    s->flawed = s->flawed && s->sim->plant == PLANT_INPLACE; /* Recovery rewrites the last file. */
    s->up = true;
    s->snapshotting = false;
    s->state = d->state;
    s->up_ms = s->sign_ms = s->sim->changed_ms = s->sim->now_ms;
    s->keep_ms = s->sim->now_ms + KEEP_MS;
    memset(s->remembered, 0, sizeof(s->remembered));
    if (s->sim->plant != PLANT_VOLATILE)
        memcpy(s->remembered, d->remembered, sizeof(s->remembered));
    memset(s->spoke, 0, sizeof(s->spoke));
    first_word_begin(&s->word, s->sim->now_ms, WORD_MS);
    if (err == E_OK && s->rolled_back)
        raft_node_silence(s->raft, s->sim->plant != PLANT_ANSWERS);
    if (err == E_OK)
        err = raft_node_start(s->raft, s->sim->now_ms, d->term, d->vote,
                              d->snapshot.index > 0 ? &d->snapshot : NULL, &dropped, &update);
    must(s, err == E_OK, "a server does not start");
    if (dropped) {
        d->count = 0;
        d->first = d->snapshot.index + 1;
    }
    judge(s);
    sim_tell(s, "starts");
    server_tell(s);
    server_take(s, &update);
    server_settle(s);
}

void server_crash(struct server *s, bool in_order)
{
    if (s->write_count > 0 && (in_order || sim_below(s->sim, 2) == 0))
        write_one(s, &s->writes[0]); /* Only the oldest write may have reached the disk. */
    if (in_order)
        memcpy(s->disk.remembered, s->remembered, sizeof(s->remembered));
    s->write_count = 0;
    server_tell(s);
    sim_tell(s, in_order ? "stops" : "dies");
    raft_node_free(s->raft);
    s->raft = NULL;
    s->up = false;
    s->up_ms = s->sim->now_ms + 20 + sim_below(s->sim, 1500);
    s->sim->changed_ms = s->sim->now_ms;
    s->sim->crashes++;
    link_end(s);
    if (s->flawed && sim_below(s->sim, 2) == 0) { /* The machine lost power too. */
        kept_copy(&s->disk, &s->lacking);
        s->flawed = false;
    }
}

/* The process exits. The next one reads the unsynced data from the page cache, and another sync does nothing. */
void server_fail_sync(struct server *s)
{
    if (s->write_count == 0 || s->flawed)
        return;
    kept_copy(&s->lacking, &s->disk);
    write_one(s, &s->writes[0]);
    s->write_count = 0;
    s->flawed = true;
    s->sim->unsynced++;
    sim_tell(s, "has a disk whose sync fails");
    server_crash(s, false);
}
