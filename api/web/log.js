// log.js - events as they come, and the audit trail.
import { isProblemEvent, look, lookEvents, problemOf } from './data.js';
import { h, select } from './dom.js';
import { queryOf } from './links.js';
import { clock, count, many, mark, second, serverText } from './words.js';

const SEVERITY = ['Emergency', 'Alert', 'Critical', 'Error', 'Warning', 'Notice', 'Info', 'Debug'];
/** @param {number} n */
const severity = (n) => (n > 4 ? h('span.quiet', SEVERITY[n]) : mark(n < 4 ? 'bad' : 'warn', SEVERITY[n]));
/** @param {number} t @param {number} now */
const when = (t, now) => (now - t < 12 * 3600e3 ? second(t) : clock(t, now));

function primaryHint() {
    /** @type {import('./types.js').Server[]} */
    const servers = look('/v1/cluster')?.nodes ?? [], primary = servers.find((s) => s.primary);
    const where = primary ? `Open this page at ${serverText(primary)}.` : 'There is none at present; see the overview.';
    return servers.length > 0 && !primary?.self && h('p', { role: 'status' }, mark('warn', `Only the primary key server logs new problems. ${where}`));
}

/**
 * "Pause" puts the newest number into the address: the list stands still, and a colleague who is sent it sees the same.
 * @param {import('./types.js').Place} place
 */
export function eventsPage({ query: { q = '', level = '7', only = '', held = '' } }) {
    const { events, problem } = lookEvents(1), word = q.toLowerCase(), isFiltered = only === 'problems', now = Date.now();
    if (!events) return [h('h1', 'Events'), h('p', problem?.detail ?? '…')];
    const all = events.filter((e) => e.severity <= Number(level) && (!isFiltered || isProblemEvent(e)) && e.line.toLowerCase().includes(word)).reverse();
    const list = all.filter((e) => !held || e.seq <= Number(held));
    const link = (/** @type {Record<string, string>} */ change, /** @type {string} */ text, /** @type {boolean} */ current = false) =>
        h('a', { 'aria-current': current && 'true', href: `#/events?${queryOf({ q, level, only, held, ...change })}` }, text);
    return [h('h1', held ? `Events, paused; ${many(all.length - list.length, 'newer event')}` : 'Events, live'),
        h('p.tabs',
            link({ level: '', only: '' }, 'All', level === '7' && !isFiltered),
            link({ level: '4', only: '' }, 'Warnings and errors', level === '4'),
            link({ level: '', only: 'problems' }, 'Problems', isFiltered),
            held ? link({ held: '' }, 'Resume') : link({ held: String(events.at(-1)?.seq ?? 0) }, 'Pause'),
            q && link({ q: '' }, `Filter: "${q}" ✕`, true)),
        isFiltered && primaryHint(),
        list.length === 0 && h('p', 'No matching events. Only recent events are shown; older ones are in the system journal.'),
        h('table.events', h('tbody', list.slice(0, isFiltered ? Infinity : 200).map((e) => h('tr',
            h('td.num', when(Date.parse(e.time), now)),
            h('td', severity(e.severity)),
            h('td', h('code', e.line))))))];
}

const AUDIT_PAGE = 50, DAY_MS = 86400e3;
const KINDS = { '': 'Any', asked: 'Requested', done: 'Done', failed: 'Failed', refused: 'Refused' };

/** @param {Record<string, string>} query */
const auditFilters = ({ who = '', kind = '', what = '', from = '', until = '' }) => h('form.filters',
    h('label', 'User', h('input', { name: 'who', value: who })),
    h('label', 'Result', select({ name: 'kind' }, KINDS, kind)),
    h('label', 'Request contains', h('input', { name: 'what', value: what })),
    h('label', 'From (UTC)', h('input', { name: 'from', type: 'date', value: from })),
    h('label', 'Until', h('input', { name: 'until', type: 'date', value: until })),
    h('button', 'Filter'));

/**
 * The newest record comes first. The result of a request is a separate record.
 * @param {import('./types.js').Place} place
 */
export function auditPage({ query }) {
    const check = look('/v1/audit/check', 60), wrong = problemOf('/v1/audit/check');
    if (!check) return [h('h1', 'Audit'), h('p', wrong?.detail ?? '…')];
    const filters = { who: query.who, kind: query.kind, what: query.what, from_ms: Date.parse(query.from), until_ms: Date.parse(query.until) + DAY_MS - 1,
        before: query.before || Number.MAX_SAFE_INTEGER, limit: AUDIT_PAGE };
    const path = `/v1/audit?${new URLSearchParams(Object.entries(filters).filter(([, value]) => value).map(([name, value]) => [name, String(value)]))}`;
    /** @type {{ records: import('./types.js').AuditRecord[], next: number | null } | null} */
    const page = look(path), records = page?.records ?? [];
    const pageLink = (/** @type {string} */ before, /** @type {string} */ text) => h('a', { href: `#/audit?${new URLSearchParams({ ...query, before })}` }, text);
    const results = { asked: 'Requested', done: mark('good', 'Done'), failed: mark('bad', 'Failed'), refused: mark('bad', 'Refused') };
    const now = Date.now();
    return [h('h1', 'Audit'),
        h('p', check.whole ? mark('good', `${count(check.records)} records, hash chain intact`) : mark('bad', `Hash chain broken at record ${check.broken_at}`)),
        auditFilters(query),
        h('div.scroll', { tabindex: 0, role: 'group', 'aria-label': 'Audit' }, h('table',
            h('thead', h('tr', h('th.num', 'Number'), h('th.num', 'Time'), h('th', 'User'), h('th', 'Result'), h('th', 'Request'), h('th', 'Source'))),
            h('tbody', records.map((r) => h('tr',
                h('td.num', r.number),
                h('td.num', when(Date.parse(r.time), now)),
                h('td', r.who ?? '–', h('span.quiet', ` ${r.role}`)),
                h('td', results[r.kind], r.about && h('span.quiet', ` ${r.about}`)),
                h('td.wrap', h('code', r.what), r.text && ` ${r.text}`),
                h('td', h('code', r.from ?? 'local'))))))),
        records.length === 0 && h('p', problemOf(path)?.detail ?? (page ? 'No matching records.' : '…')),
        h('p.tabs', query.before && pageLink('', 'Newest'), page?.next && pageLink(String(page.next), 'Older'))];
}
