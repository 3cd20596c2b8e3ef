// members.js - search over all members, and the page of one: where it is stuck, and what to do.
import { unregisteredBranches } from './branches.js';
import { look, lookEvents, problemOf } from './data.js';
import { h } from './dom.js';
import { memberLink, membersLink } from './overview.js';
import { addressOf, clock, count, many, mark, span, status } from './words.js';

/** @typedef {import('./types.js').Member} Member */
/** @typedef {import('./types.js').Found} Found */

const PAGE = 100, MOST = 1000;
/** @type {Found | null} the last list: it stays while the next one is on its way, or the page would flicker at each letter */
let before = null;

/**
 * The first barred members and removed branches of a group that match q.
 * @param {string} group @param {string} q @returns {import('./types.js').Barred[]}
 */
const putOut = (group, q) => look(`/v1/groups/${encodeURIComponent(group)}/barred?${new URLSearchParams({ q, limit: String(PAGE) })}`, 5)?.barred ?? [];

/** @param {import('./types.js').Group[]} groups @param {string} q */
function putOutView(groups, q) {
    const rows = groups.flatMap((g) => putOut(g.name, q).map((b) => h('tr',
        h('th', { scope: 'row' }, memberLink(g.name, b.identity)), h('td', g.name), h('td.num', clock(Date.parse(b.since), Date.now())), h('td', b.by))));
    return rows.length > 0 && [h('h2', 'Barred members'), h('div.scroll', { tabindex: 0, role: 'group', 'aria-label': 'Barred members' }, h('table',
        h('thead', h('tr', h('th', 'Member'), h('th', 'Group'), h('th.num', 'Since'), h('th', 'By'))), h('tbody', rows.slice(0, PAGE))))];
}

/** @param {import('./types.js').Place} place */
export function membersPage({ query: { group = '', trouble = '', q = '', upto = String(PAGE) } }) {
    const limit = String(Math.min(Number(upto) || PAGE, MOST)), path = `/v1/members?${new URLSearchParams({ q, group, trouble, limit })}`;
    /** @type {Found | null} */
    const answer = look(path), wrong = problemOf(path), found = answer ?? (wrong ? null : before);
    /** @type {import('./types.js').Group[]} */
    const groups = look('/v1/overview', 10)?.groups ?? [], now = Date.now();
    const servers = look('/v1/cluster', 10)?.nodes ?? [];
    const at = (/** @type {string} */ id) => servers.find((/** @type {any} */ s) => s.node_id === id)?.name ?? id.slice(0, 8);
    const all = groups.reduce((n, g) => n + g.members, 0);
    const sick = groups.flatMap((g) => g.troubles).reduce((n, t) => n + t.members, 0);
    const branches = q && !trouble ? unregisteredBranches(q, group) : [];
    if (!found) return [h('h1', 'Members'), h('p', wrong?.detail ?? '…')];
    before = found;
    const out = new Set(groups.flatMap((g) => putOut(g.name, '').map((b) => `${g.name} ${b.identity}`))); // since the list was made, perhaps
    return [h('h1', answer ? many(found.found, 'registered member') : 'Searching for members', q && ` matching "${q}"`, !answer && '…'),
        h('p.tabs', membersLink({ q }, `All ${count(all)}`, !group && !trouble),
            membersLink({ q, trouble: 'any' }, `Need attention ${count(sick)}`, trouble === 'any'),
            groups.map((g) => membersLink({ q, group: g.name }, `${g.name} ${count(g.members)}`, group === g.name && !trouble)),
            trouble && trouble !== 'any' && membersLink({ q, group, trouble }, `Cause: ${trouble}`, true)),
        answer && found.found === 0 && branches?.length === 0 && h('p', 'No matching members. If a member has never registered, ',
            h('a', { href: `#/events?q=${encodeURIComponent(q)}` }, 'search the events for it'), '.'),
        found.found > 0 && h('div.scroll', { tabindex: 0, role: 'group', 'aria-label': 'Members' }, h('table',
            h('thead', h('tr', h('th', 'Member'), h('th', 'Site'), h('th', 'State'), h('th', 'Mode'), h('th.num', 'Since'), h('th', 'Address'),
                h('th', 'Group'), h('th', 'Key server'))),
            h('tbody', { 'aria-busy': !answer && 'true' }, found.members.filter((m) => !out.has(`${m.group} ${m.identity}`)).map((m) => h('tr',
                h('th', { scope: 'row' }, memberLink(m.group, m.identity)),
                h('td', m.site),
                h('td', status(m)),
                h('td', m.datapath?.mode ?? '–'),
                h('td.num', clock(Date.parse(m.attention?.since ?? m.last_registered), now)),
                h('td', h('code', addressOf(m.endpoint))),
                h('td', m.group),
                h('td', h('code', at(m.key_server)))))))),
        found.next && found.members.length < MOST && h('p',
            membersLink({ q, group, trouble, upto: String(found.members.length + PAGE) }, `Show ${PAGE} more`),
            ` of ${count(found.found)}, or narrow the search.`),
        found.next && found.members.length >= MOST && h('p', `Showing the first ${count(MOST)} of ${count(found.found)}. Narrow the search to see the rest.`),
        branches,
        !trouble && putOutView(groups.filter((g) => !group || g.name === group), q)];
}

/**
 * The steps in their order. The first that fails is the place to look.
 * @param {Member} m @param {number} now
 */
function stuckAt(m, now) {
    const missed = m.missed_in_row > 0, sent = m.rekeys_sent > 0;
    /** @type {[string, import('./words.js').State, string][]} */
    const steps = [
        ['Registered', 'good', `${clock(Date.parse(m.last_registered), now)}, ${many(m.registrations, 'registration')} in total`],
        ['Policy', m.quarantine ? 'bad' : 'good', m.quarantine?.reason ?? 'no rejection reported'],
        ['Data path', !m.datapath || m.health.state === 'unknown' ? 'none' : ['datapath', 'traffic'].includes(m.health.cause ?? '') ? 'bad' : 'good',
            m.datapath ? [m.datapath.state, m.datapath.backend, m.datapath.why].filter(Boolean).join(', ') : 'not reported'],
        ['Rekeyed', sent ? 'good' : 'none', sent ? `last seq ${m.sent_seq[0]}, ${count(m.rekeys_sent)} in total` : 'none sent yet'],
        ['Acknowledged', missed ? 'bad' : m.acks > 0 ? 'good' : 'none', missed ? `missed the last ${m.missed_in_row}` : m.acks > 0 ? `last seq ${m.acked_seq[0]}` : 'none yet'],
    ];
    const broken = steps.findIndex(([, state]) => state === 'bad');
    return h('ol.path', steps.map(([step, is, says], i) =>
        h(`li.${is}`, { 'aria-current': i === broken && 'step' }, mark(is, step), h('span.quiet', says))));
}

/** @param {import('./types.js').Place} place */
export function memberPage({ path: [, group, id] }) {
    const ask = `/v1/members?${new URLSearchParams({ q: id, group, limit: '100' })}`, now = Date.now();
    /** @type {Found | null} */
    const found = look(ask, 2);
    const m = found?.members.find((other) => other.identity === id);
    if (!found) return [h('h1', id), h('p', problemOf(ask)?.detail ?? '…')];
    const out = m ? undefined : putOut(group, id).find((b) => b.identity === id);
    if (out)
        return [h('h1', id), h('p.lead', mark('bad', `Barred from ${group}`), `, since ${clock(Date.parse(out.since), now)} (${span(now - Date.parse(out.since))})`,
            out.by && `, by ${out.by}`, '. It receives no keys until you admit it again.'),
        h('p', h('button', { 'data-ask': 'admit', 'data-on': JSON.stringify([group, id]) }, `Admit ${id}…`))];
    if (!m)
        return [h('h1', `No member ${id} in ${group}`),
            h('p', 'It has never registered, or has not re-registered since it was removed. ', h('a', { href: `#/events?q=${encodeURIComponent(id)}` }, 'Search the events for it'), '.')];
    const { events } = lookEvents(3), why = m.attention, address = addressOf(m.endpoint);
    const named = (events ?? []).filter((e) => e.line.split(/[\s,:]+/).some((word) => word === m.identity || word === address)).slice(-12).reverse();
    const fact = (/** @type {string} */ name, /** @type {import('./dom.js').Child} */ value) => [h('dt', name), h('dd', value)];
    return [h('h1', m.identity, m.site && ` (${m.site})`),
        h('p.lead', status(m), why?.since && `, since ${clock(Date.parse(why.since), now)}`, `: ${m.health.reason}. `,
            h('span.quiet', `The evidence is ${span(m.health.evidence_age_s * 1000)} old.`)),
        h('p.lead', m.health.remedy?.replace('ADDRESS', address)),
        stuckAt(m, now),
        h('div.columns',
            h('section', h('h2', 'Recent log messages'),
                named.length === 0 && h('p', !events ? '…' : 'No recent messages on this key server. Check the other key servers too.'),
                h('table.events', h('tbody', named.map((e) => h('tr', h('td.num', clock(Date.parse(e.time), now)), h('td', h('code', e.line))))))),
            h('section', h('h2', 'Details'), h('dl',
                fact('Group', membersLink({ group }, group)),
                fact('Address', h('code', m.endpoint)),
                fact('Protocol', m.protocol === 'gikev2' ? `G-IKEv2 (experimental)${m.ppk ? ' with PPK' : ''}` : 'GDOI'),
                fact('First registered', clock(Date.parse(m.first_registered), now)),
                fact('Rekeys', `${count(m.rekeys_sent)} sent, ${count(m.acks)} acknowledged, ${count(m.missed)} missed`),
                fact('Mode', m.datapath?.mode ?? 'not reported'),
                fact('Version', m.version ?? 'not reported'),
                fact('Clock', m.clock_ahead_s === null ? 'not reported' : m.clock_ahead_s === 0 ? 'within a minute' : `${Math.abs(m.clock_ahead_s)} s ${m.clock_ahead_s < 0 ? 'slow' : 'fast'}`),
                fact('Last failure', m.last_failure ?? 'none')),
                h('p', h('button.act', { 'data-ask': 'remove', 'data-on': JSON.stringify([m.group, m.identity]) }, `Remove ${m.identity}…`))))];
}
