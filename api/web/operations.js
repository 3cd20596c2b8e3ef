// operations.js - the rekeys and clears that somebody asked for: what members do now, until each has ended.
import { clusterNow, look, problemOf } from './data.js';
import { h } from './dom.js';
import { clock, mark, second, span, timesIn } from './words.js';

/** @typedef {import('./types.js').Operation} Operation */

const ENDED_MS = 600e3; // so long it stands with its group
/** @type {Record<string, string>} */
const WHATS = { rekey: 'Rekey', replace: 'Rekey and delete old keys', clear: 'Clear all branches', 'clear-now': 'Clear all branches and delete keys immediately' };

/** @returns {Operation[] | null} the newest first; null: not known yet */
const all = () => look('/v1/operations', 2)?.operations ?? null;

/**
 * What has ended but for some members is not well.
 * @param {Operation} o
 */
const sign = (o) => (o.state === 'gone' ? 'none' : o.state !== 'done' ? 'wait' : o.answered !== null && o.answered < (o.members ?? 0) ? 'warn' : 'good');

/**
 * The last one of a group, while it goes on and a while after.
 * @param {string} group
 */
export function lastOf(group) {
    const o = all()?.find((one) => one.group === group);
    return !o || o.state === 'done' && clusterNow() - Date.parse(o.in_use ?? o.asked) > ENDED_MS ? null : o;
}

/** @param {Operation} o */
export function operationView(o) {
    const now = clusterNow();
    return h('p', { 'data-operation': o.operation }, mark(sign(o), `${WHATS[o.what] ?? o.what}, requested ${span(now - Date.parse(o.asked))} ago: ${timesIn(o.now)}. `),
        h('a', { href: '#/operations' }, 'History'));
}

export function operationsPage() {
    const list = all(), now = clusterNow();
    return [h('h1', 'Manual rekeys and clears'),
        !list && h('p', problemOf('/v1/operations')?.detail ?? '…'),
        list?.length === 0 && h('p', 'None yet. Scheduled rekeys appear under their group on the overview page.'),
        list !== null && list.length > 0 && h('table.problems', h('tbody', list.map((o) => h('tr',
            h('td', mark(sign(o), h('b', WHATS[o.what] ?? o.what))),
            h('td', `${o.group ?? 'Deleted group'}: ${timesIn(o.now)}`),
            h('td.num', clock(Date.parse(o.asked), now)),
            h('td.num.quiet', o.in_use && `in use by ${second(Date.parse(o.in_use))}`)))))];
}
