// words.js - all that the page says about states, reasons, numbers and times, so that it says it in one way.
import { h } from './dom.js';

/** @typedef {import('./dom.js').Child} Child */
/** @typedef {'bad' | 'warn' | 'good' | 'wait' | 'none'} State */

/** @param {Intl.DateTimeFormatOptions} options */
const utc = (options) => new Intl.DateTimeFormat('en-GB', { timeZone: 'UTC', ...options });
const TIME = utc({ hour: '2-digit', minute: '2-digit' }), DAY = utc({ day: 'numeric', month: 'short' });
const SECOND = utc({ hour: '2-digit', minute: '2-digit', second: '2-digit' });

/** @param {number} n */
export const count = (n) => n.toLocaleString('en');
/** @param {number} n @param {string} one @param {string} [more] */
export const many = (n, one, more = `${one}s`) => `${count(n)} ${n === 1 ? one : more}`;
/** @param {number} n */
export const branchCount = (n) => many(n, 'branch', 'branches');
/** @param {number} t */
export const second = (t) => SECOND.format(t);
/** @param {number} t @param {number} now */
const dayUnlessToday = (t, now) => (DAY.format(t) === DAY.format(now) ? '' : `${DAY.format(t)} `);
/**
 * The same as clock, with seconds.
 * @param {number} t @param {number} now
 */
export const moment = (t, now) => dayUnlessToday(t, now) + SECOND.format(t);
/**
 * 16:44, or 17 Dec 16:44 when that is not today.
 * @param {number} t @param {number} now
 */
export const clock = (t, now) => dayUnlessToday(t, now) + TIME.format(t);
/**
 * What the API says of times in its sentences, as this page writes them.
 * @param {string} text
 */
export const timesIn = (text) => text.replace(/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z/g,
    (time) => (Number.isNaN(Date.parse(time)) ? time : moment(Date.parse(time), Date.now())));
/**
 * 16 s, 21 min, 3 h, 2 days: one unit is enough to judge by, the exact time stands beside it.
 * @param {number} ms
 */
export function span(ms) {
    const s = Math.max(0, Math.round(ms / 1000));
    if (s < 100) return `${s} s`;
    if (s < 6000) return `${Math.round(s / 60)} min`;
    return s < 129600 ? `${Math.round(s / 3600)} h` : `${Math.round(s / 86400)} days`;
}
/** @param {number} n */
export const milliseconds = (n) => `${count(n).replace('-', '−')} ms`;

/** A state is a sign, a word and a colour, in this order of importance. */
const SIGNS = { bad: '✕', warn: '▲', good: '✓', wait: '○', none: '–' };
/** @param {State} state @param {...Child} words */
export const mark = (state, ...words) =>
    h(`span.mark.${state}`, h('span.sign', { 'aria-hidden': 'true' }, SIGNS[state]), ' ', ...words);

const ITEMS_SHOWN = 4;
/**
 * A list that shows its first items and expands to the rest.
 * @param {(string | Element)[]} items
 */
export function shortList(items) {
    const list = (/** @type {(string | Element)[]} */ part) => h('ul.plain', part.map((item) => h('li', item)));
    const shown = items.length > ITEMS_SHOWN + 1 ? ITEMS_SHOWN : items.length;
    return h('div.short', list(items.slice(0, shown)),
        shown < items.length && h('details', h('summary', `${count(items.length - shown)} more`), list(items.slice(shown))));
}
/** @param {string[]} [findings] */
export const findingsView = (findings = []) => findings.length > 0 && shortList(findings.map((text) => mark('warn', text)));

/**
 * Says where a ksctl command runs, because the reader is at a browser.
 * @param {string} words
 */
export const ksctlHint = (words) => h('span', h('code', `ksctl ${words}`), ' on a key server or its Docker host');

/** @type {Record<string, string>} */
export const CREDENTIALS = { enrolment: 'Enrolment token', certificate: 'Certificate', psk: 'Existing pre-shared key' };
/** @param {Record<string, string>} labels */
export const labelsText = (labels) => Object.entries(labels).map((label) => label.join('=')).join(', ');

/**
 * The networks that a branch reports, by their protection.
 * @param {import('./types.js').Networks} networks @param {number} shown How many of each kind are listed.
 */
export function networksView({ encrypted, partly_encrypted: partly, cleartext, omitted }, shown) {
    const line = (/** @type {string} */ tag, /** @type {string} */ kind, /** @type {string[]} */ list) => list.length > 0
        && h('div', h(tag, kind), ' ', list.slice(0, shown).join(', '), list.length > shown && ` +${list.length - shown}`);
    return [line('span.quiet', 'Encrypted', encrypted), line('b', 'Partly encrypted', partly), line('b', 'Cleartext', cleartext),
        omitted > 0 && h('div.quiet', `${count(omitted)} more not reported`), encrypted.length + partly.length + cleartext.length === 0 && 'none'];
}

/** @type {Record<string, State>} */
export const SIGN_OF = { healthy: 'good', inactive: 'none', unknown: 'wait', degraded: 'warn', failed: 'bad' };
/** @type {Record<string, string>} The health states, worst first. */
export const STATES = { failed: 'Failed', degraded: 'Degraded', unknown: 'Unknown', inactive: 'Inactive', healthy: 'Healthy' };
/** @param {string} state @param {Child} [text] */
export const stateMark = (state, text = STATES[state]) => mark(SIGN_OF[state], text);
/**
 * A path's fault can leave the verdicts of both its ends healthy, but neither is shown as such.
 * @param {string} state @param {number} [faultyPaths] @returns {[State, string]}
 */
export const branchState = (state, faultyPaths) =>
    (state === 'healthy' && faultyPaths ? ['warn', many(faultyPaths, 'faulty path')] : [SIGN_OF[state], STATES[state]]);
/** @param {import('./types.js').Server} s */
export const serverText = ({ name, address }) => (name === address ? name : `${address} (${name})`);

/**
 * Who made a revision of the policy, and how: "ksctl at 10.1.11.2 by ada". Of a file that a key server read the author says both.
 * @param {import('./types.js').Revision} r
 */
export function madeBy({ way, author, server }) {
    if (way === 'before revisions') return 'initial state';
    if (way === 'start' || way === 'reload') return `loaded from ksd.conf on ${server}`;
    if (author.startsWith(way)) return author;
    return `${way} at ${server}${author && author !== '?' ? ` by ${author}` : ''}`;
}
