// overview.js - the first page: each problem once, with its remedy; then the branches by state, the network, the key servers and the keys.
import { clusterNow, isLost, link, look, problemOf } from './data.js';
import { h } from './dom.js';
import { branchLink, listLink } from './links.js';
import { networkView } from './network.js';
import { lastOf, operationView } from './operations.js';
import { SIGN_OF, STATES, branchCount, clock, count, ksctlHint, madeBy, many, mark, milliseconds, moment, second, span, stateMark, timesIn } from './words.js';

/** @typedef {import('./types.js').Group} Group */
/** @typedef {import('./types.js').Server} Server */
/** @typedef {import('./types.js').Push} Push */
/** @typedef {import('./types.js').Key} Key */
/** @typedef {import('./types.js').HealthProblem} Problem */

const HOUR = 3600e3, SKEW_MS = 1000;

/** known: all of it has come; what has not is no reason to call anything well. */
function picture() {
    /** @type {Group[] | undefined} */
    const groups = look('/v1/overview')?.groups;
    /** @type {Server[] | undefined} */
    const servers = look('/v1/cluster')?.nodes;
    look('/v1/health'); // Keep asking after an error.
    /** @type {import('./types.js').Health | null} */
    const health = problemOf('/v1/health') ? null : look('/v1/health');
    return { health, servers: [...servers ?? []].sort((a, b) => b.priority - a.priority), groups: groups ?? [], now: clusterNow(), known: Boolean(health && groups && servers) };
}

/** The key server's verdicts, the most serious first. The page makes none of its own. */
export const problems = () => picture().health?.problems ?? [];

/** @param {Problem[]} list */
export function headline(list) {
    const { health } = picture(), unknown = health?.branches?.unknown;
    if (!health) return problemOf('/v1/health') ? 'Health is unknown' : 'Loading status';
    if (list.length) return many(list.length, 'problem') + (health.extent ? `, affecting ${health.extent.replace(/\d+/g, (n) => count(Number(n)))}` : '');
    for (const [mode, effect] of [['receive-only', 'Traffic is not encrypted yet'], ['passive', 'Cleartext is still accepted']]) {
        const groups = health.groups.filter((g) => (g.rollout?.sends_cleartext ? 'receive-only' : g.rollout?.mode) === mode);
        if (groups.length) return `${effect} in ${groups.length === 1 ? groups[0].name : many(groups.length, 'group')}`;
    }
    return unknown ? `No known problems; ${many(unknown, 'branch sends', 'branches send')} no status reports` : 'Key servers and branches are healthy';
}

/** @param {Problem} p @param {import('./types.js').Example} example */
function subject(p, { identity, address, site, server }) {
    const router = p.group || p.scope === 'member' ? identity : site && (identity ?? address); // Only a branch has a site.
    return [router ? branchLink(router) : server ?? address ?? p.group, site && ` (${site})`];
}

/**
 * The link to all that a problem affects. A peer that fails to register is in the branch list only if it is a known router.
 * @param {Problem} p
 */
function restView({ scope, cause, group: name, count: all, examples, network }) {
    const more = all - examples.length, isListed = scope === 'member' || scope === 'registration' && (name || examples.some((e) => e.site));
    if (scope === 'path')
        return h('li', h('a', { href: `#/paths?state=${cause === 'path-mtu' ? 'limited' : 'broken'}` }, `Check or accept ${all > 1 ? `${count(all)} paths` : 'this path'}`));
    return more > 0 && h('li', isListed ? listLink({ group: name ?? '', cause }, `List all ${branchCount(all)}`) : `and ${count(more)} more`, network && ` in ${network}`);
}

/** @param {Problem} p @param {number} now */
const problemView = (p, now) => h('div.cause', { 'data-cause': p.cause },
    h('div', h('h3', mark(SIGN_OF[p.state], p.summary)), h('p.quiet',
        [p.group, p.since && `since ${clock(Date.parse(p.since), now)}`, `evidence ${span(p.evidence_age_s * 1000)} old`].filter(Boolean).join(', '))),
    h('ul.plain', p.examples.map((e) => h('li', subject(p, e), `: ${timesIn(e.detail)}`)),
        restView(p), h('li', h('b', 'Remedy: '), p.remedy.replace('ADDRESS', p.examples[0]?.address ?? 'ADDRESS'))));

/**
 * States when the first group's traffic stops, and how many key servers may fail.
 * @param {import('./types.js').Health} health @param {number} now
 */
function outlook({ groups, servers }, now) {
    const [first] = groups.filter((g) => g.traffic_stops_at).sort((a, b) => Number(a.traffic_stops_in_s) - Number(b.traffic_stops_in_s));
    if (groups[0]?.traffic_stops_in_s === null)
        return h('p.outlook', mark('warn', 'The state of this server may be outdated. To see when traffic stops, run gm-agent status on a branch.'));
    if (!first?.traffic_stops_at) return null;
    const stop = Date.parse(first.traffic_stops_at), traffic = groups.length > 1 ? `Traffic in ${first.name}` : 'Traffic';
    const left = stop - now < HOUR ? span(stop - now) : `${Math.floor((stop - now) / HOUR)} h`; // Hours are never rounded up.
    const stops = `${traffic} stops at ${clock(stop, now)} (in ${left})`;
    const scope = first.members_cut_off > 0 ? ` for ${branchCount(first.members_cut_off)} that the key servers cannot reach` : '';
    if (stop <= now) return h('p.outlook', mark('bad', `${traffic} stopped at ${clock(stop, now)}${scope}${isLost() ? ', unless a key server is running' : ''}.`));
    if (isLost()) return h('p.outlook', `At the last contact: ${stops} without a further rekey.`);
    if (scope) return h('p.outlook', mark('warn', h('b', `${stops}${scope}.`)));
    const limit = servers.failures_tolerated > 0 && servers.host_failure_tolerated === false ? ', but not the failure of their shared host' : '';
    return servers.quorum ? h('p.outlook.quiet', `${stops} if all key servers fail now. The cluster tolerates ${many(servers.failures_tolerated, 'server failure')}${limit}.`)
        : h('p.outlook', mark('warn', h('b', `${stops} unless the quorum returns.`)));
}

/** @param {Problem[]} list */
function verdict(list) {
    const { health, now } = picture(), paths = health?.paths, [last] = look('/v1/policy/revisions?limit=1', 15)?.revisions ?? [];
    const verified = paths && `Paths verified at ${count(paths.verified)} of ${many(paths.sites, 'site')}`;
    return h('section',
        h('div.title', h('h1', isLost() ? mark('none', `At ${second(link.answered)}: ${headline(list)}`) : mark(SIGN_OF[health?.state ?? 'unknown'], headline(list))),
            h('p.buttons', h('a', { href: '#/events?only=problems' }, 'Problem log'))),
        health && outlook(health, now),
        h('div.causes', list.map((p) => problemView(p, now)),
            list.some((p) => p.remedy.includes('ksctl')) && h('p.quiet', 'Run the ', h('code', 'ksctl'), ' commands on a key server or its Docker host.')),
        paths && paths.sites > 0 && h('p', paths.verified < paths.sites ? mark('wait', listLink({ paths: 'unverified' }, verified)) : mark('good', verified)),
        (health?.warnings ?? []).map((w) => h(w.code === 'mode' || w.code === 'rollout-step' ? 'p' : 'p.quiet',
            { 'data-note': w.code }, `Note${w.group && ` for group ${w.group}`}: ${w.text}`)),
        last && h('p.quiet', 'Last change: ', h('a', { href: '#/policy' }, `policy revision ${last.revision}`), `, ${madeBy(last)}, ${span(now - Date.parse(last.time))} ago.`));
}

/** Counts the routers by state. Each count links to those routers. */
function branchesView() {
    const { health, now } = picture(), counts = health?.branches;
    if (!counts) return null;
    const item = (/** @type {import('./links.js').Filter} */ filter, /** @type {number} */ n, /** @type {string} */ text) => listLink(filter, `${count(n)} ${text}`);
    return h('section', h('h2', 'Branches'), h('p.tabs.counts',
        item({}, counts.total, 'in total'),
        counts.attention > 0 && item({ state: 'attention', sort: 'state' }, counts.attention, counts.attention === 1 ? 'needs attention' : 'need attention'),
        Object.keys(STATES).map((state) => counts[state] > 0 && stateMark(state, item({ state }, counts[state], state))),
        counts.never_connected > 0 && item({ cause: 'never-connected' }, counts.never_connected, 'never connected')),
    health.inactive.length > 0 && h('details', h('summary', 'Why branches are inactive'), health.inactive.map((p) => problemView(p, now))));
}

/** @param {Server} s @param {number} members @param {string} state the key server's verdict */
function serverRow(s, members, state) {
    const ahead = s.clock_ahead_ms, skew = ahead === null ? '–' : milliseconds(ahead);
    const role = s.role === 'witness' ? 'Witness' : s.primary ? h('b', 'Primary') : 'Secondary';
    return h('tr',
        h('th', { scope: 'row' }, h('code', s.name), s.self && h('span.quiet', ' (this server)')),
        h('td', s.self || s.connected ? [role, s.leader && ', Raft leader'] : mark('bad', 'Unreachable')),
        h('td', stateMark(state)),
        h('td.num', ahead !== null && Math.abs(ahead) >= SKEW_MS ? mark('warn', skew) : skew),
        h('td.num', count(members)),
        h('td.num', s.link && s.connected ? `${count(s.link.rtt_ms)} ms` : '–'),
        h('td.num', s.priority));
}

/** What is needed first stands first: in a narrow window the links are behind the edge, the clock is not. */
function serversView() {
    const { servers: all, groups, health } = picture();
    const state = (/** @type {string} */ id) => health?.servers.list.find((s) => s.node_id === id)?.state ?? 'unknown';
    const members = (/** @type {string} */ id) => groups.reduce((n, g) => n + (g.key_servers[id] ?? 0), 0);
    return all.length > 0 && h('section', // A server without a cluster section has no peers to compare.
        h('h2', 'Key servers'),
        h('div.scroll', { tabindex: 0, role: 'group', 'aria-label': 'Key servers' }, h('table',
            h('thead', h('tr', h('th', 'Name'), h('th', 'Role'), h('th', 'Health'), h('th.num', 'Clock offset'), h('th.num', 'Registrations'),
                h('th.num', 'Round trip'), h('th.num', 'Priority'))),
            h('tbody', all.map((s) => serverRow(s, members(s.node_id), state(s.node_id)))))));
}

/** @typedef {{ x: (t: number) => string, length: (ms: number) => string, hours: number[], now: number }} Axis */

/**
 * A key on the time line: full while members send on it, thin while they only read it still, hollow before its time.
 * @param {Axis} axis @param {Key} k
 */
function bar(axis, k) {
    const [y, height] = k.use === 'ending' ? ['40%', '20%'] : ['15%', '70%'], from = Date.parse(k.from), until = Date.parse(k.until);
    return h('svg.line', { 'aria-hidden': 'true' },
        axis.hours.map((t) => h('line.hour', { x1: axis.x(t), x2: axis.x(t), y1: 0, y2: '100%' })),
        h(`rect.${k.use}`, { x: axis.x(from), width: axis.length(Math.max(0, until - from)), y, height }),
        h('line.now', { x1: axis.x(axis.now), x2: axis.x(axis.now), y1: 0, y2: '100%' }));
}

/**
 * Each member a square, in the order of names, so that a site or a region without answers is seen as a patch.
 * @param {string} states a letter a member, see GET /v1/groups/{g}/push
 */
function field(states) {
    const cell = states.length > 4000 ? 4 : 6, wide = Math.max(1, Math.floor(Math.min(innerWidth - 64, 1200) / cell));
    /** @type {Record<string, [string, number]>} */
    const looks = { a: ['answered', cell - 2], o: ['waiting', 2], w: ['waiting', 1], s: ['silent', cell] };
    /** @type {Record<string, string>} */
    const d = { answered: '', waiting: '', silent: '' };
    [...states].forEach((letter, i) => {
        const [is, s] = looks[letter] ?? looks.w, inset = (cell - s) / 2;
        d[is] += `M${i % wide * cell + inset} ${Math.floor(i / wide) * cell + inset}h${s}v${s}h-${s}z`;
    });
    return h('svg.field', { width: Math.min(wide, states.length) * cell, height: Math.ceil(states.length / wide) * cell, 'aria-hidden': 'true' },
        Object.entries(d).map(([is, path]) => h(`path.${is}`, { d: path })));
}

const LEGEND = { a: 'acknowledged', o: 'sent', w: 'queued', s: 'retransmitted' };

/** @type {Record<string, string>} */
const KINDS = { tek: 'new TEK', kek: 'new KEK', policy: 'policy change', delete: 'key deletion', 'new-beginning': 'group reset' };

/** @param {Group} g @param {number} now */
function progress(g, now) {
    const rekey = g.last_rekey;
    if (!rekey) return h('p.quiet', 'No rekey yet.');
    const begun = `Rekey ${rekey.seq} (${KINDS[rekey.kind] ?? rekey.kind}), started ${span(now - Date.parse(rekey.created))} ago`;
    if (g.registered_again !== null) {
        if (lastOf(g.name)?.seq === rekey.seq) return null; // it says the same
        const all = g.registered_again === g.members;
        const late = now - Date.parse(rekey.created) > 120e3 + g.members * 20; // docs/security/model.md: a minute, and 1 s for each 100; twice that
        const says = [`${begun}: `, h('b', count(g.registered_again)), ` of ${count(g.members)} re-registered`];
        return h('p', { class: all && 'quiet' }, all || !late ? says : mark('warn', ...says));
    }
    const late = listLink({ group: g.name, cause: 'silent' }, `${count(rekey.silent)} unresponsive`);
    if (rekey.done)
        return h('p.quiet', `${begun}: ${count(rekey.acked)} of ${count(rekey.members)} acknowledged`, rekey.silent > 0 && [', ', mark('warn', late)]);
    /** @type {Push | null} */
    const push = look(`/v1/groups/${encodeURIComponent(g.name)}/push`, 1);
    if (!push?.seq) return h('p', `${begun}: in progress. Open the web UI on the primary to see the acknowledgements.`);
    const again = push.states.split('s').length - 1;
    return [h('p', { 'data-push': g.name }, `${begun}: `, h('b', count(push.answered)), ` of ${count(push.members)} acknowledged`,
        again > 0 && [', ', mark('wait', `${count(again)} retransmitted`)]), field(push.states),
    h('p.legend.quiet', Object.entries(LEGEND).map(([letter, text]) => h('span', field(letter), text)))];
}

/** @param {Group} g */
function asked(g) {
    const operation = lastOf(g.name);
    return operation && operationView(operation);
}

/** @param {Group} g @param {number} now */
function kekView(g, now) {
    /** @type {import('./types.js').Kek | null | undefined} */
    const kek = look(`/v1/groups/${encodeURIComponent(g.name)}/policy`, 15)?.kek;
    if (!kek) return h('p.quiet', kek === null ? 'No KEK yet.' : 'KEK: …');
    const end = clock(Date.parse(kek.expires), now);
    return kek.remaining_s === 0 ? h('p', mark('bad', `KEK expired at ${end}`))
        : h('p.quiet', `KEK: ${kek.cipher}, valid until ${end}`, kek.renewal_in_s !== null && `, renewal in ${span(kek.renewal_in_s * 1000)}`);
}

const USES = { next: 'next', 'in-use': 'in use', ending: 'expiring' };

/** @param {Axis} axis @param {Group} g */
const group = (axis, g) => h('tbody',
    h('tr.group', h('th', { colspan: 5, scope: 'rowgroup' }, listLink({ group: g.name }, g.name),
        h('span.quiet', ` ${branchCount(g.members)} registered, ${g.transform}, policy version ${g.policy_version} `),
        h('button', { 'data-ask': 'rekey', 'data-on': g.name }, `Rekey ${g.name}…`))),
    g.keys.map((k) => h('tr',
        h('td', USES[k.use]),
        h('td', h('code', k.spi)),
        h('td.num', moment(Date.parse(k.from), axis.now)),
        h('td.num', moment(Date.parse(k.until), axis.now)),
        h('td', bar(axis, k)))),
    h('tr.progress', h('td', { colspan: 5 }, kekView(g, axis.now), asked(g), progress(g, axis.now))));

/** All groups share one axis, so that their keys can be compared: as far ahead as a key lives, a day at most, and a quarter of that back. */
function groupsView() {
    const { groups: all, now, known } = picture();
    const last = Math.max(now + HOUR / 4, ...all.flatMap((g) => g.keys.map((k) => Date.parse(k.until))));
    const ahead = Math.min(24 * HOUR, last - now), from = now - ahead / 4, whole = ahead * 5 / 4;
    const length = (/** @type {number} */ ms) => `${(ms / whole * 100).toFixed(2)}%`, x = (/** @type {number} */ t) => length(t - from);
    const step = [60e3, 300e3, 900e3, HOUR].find((s) => whole / s <= 10) ?? 3 * HOUR;
    const hours = Array.from({ length: Math.floor(whole / step) }, (_, n) => (Math.floor(from / step) + n + 1) * step);
    const axis = { x, length, hours, now };
    return h('section', h('h2', 'Groups and keys'),
        all.length === 0 && h('p', problemOf('/v1/overview')?.detail ?? (known ? ['No groups are configured. To add one, run ', ksctlHint('policy apply FILE'), '.'] : '…')),
        all.length > 0 && h('table.groups',
            h('thead', h('tr', h('th', 'Key'), h('th', 'SPI'), h('th.num', 'From'), h('th.num', 'Until'),
                h('th', h('svg.line', { 'aria-hidden': 'true' }, hours.map((t) => h('text', { x: x(t), y: '1.4em' }, clock(t, t))))))),
            all.map((g) => group(axis, g))));
}

/** @param {import('./types.js').Place} place */
export function overviewPage({ query: { label } }) {
    const size = picture().health?.branches?.total ?? 0;
    return [verdict(problems()), h('div', branchesView(), size > 0 && networkView(label, size), serversView()), groupsView()];
}
