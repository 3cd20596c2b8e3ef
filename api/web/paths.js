// paths.js - the list of probed paths, and the dialogs that check a path and accept its fault.
import { act, clusterNow, look, problemOf, send } from './data.js';
import { h, table } from './dom.js';
import { branchLink, queryOf } from './links.js';
import { clock, count, mark } from './words.js';

/** @typedef {import('./types.js').Path} Path */
/** @typedef {import('./types.js').PathList} PathList */
/** @typedef {import('./types.js').PathCheck} PathCheck */

const POLL_MS = 500, POLL_MAX = 120, PAGE_SIZE = 200;

/** @type {Record<string, { sign: import('./words.js').State, text: string }>} Worst first. */
const PATH_STATES = {
    broken: { sign: 'bad', text: 'Broken' },
    limited: { sign: 'warn', text: 'Limited' },
    accepted: { sign: 'none', text: 'Accepted' },
    unverified: { sign: 'wait', text: 'Unverified' },
    works: { sign: 'good', text: 'Working' },
};

/** @param {{ state: string, largest_packet: number | null }} path */
function stateView({ state, largest_packet: size }) {
    const { sign, text } = PATH_STATES[state] ?? PATH_STATES.unverified;
    return mark(sign, text, Boolean(size) && `, up to ${count(size ?? 0)} bytes`);
}

/** @param {string} text @param {{ from?: string, to?: string, group?: string }} ends @param {string} [label] */
export const checkButton = (text, ends, label) => h('button', { 'data-ask': 'checkPath', 'data-on': JSON.stringify(ends), 'aria-label': label }, text);

/** @param {Path} path */
function row(path) {
    const { from, to, group, state, since } = path, name = `path from ${from.branch} to ${to.branch}`;
    return h('tr',
        [from, to].map((end) => h('td.end', branchLink(end.branch, end.site || end.branch), ' ', h('span.quiet', end.network))),
        h('td', stateView(path), path.site_fault && h('span.quiet', ' (branch fault)')),
        h('td', group),
        h('td', since && clock(Date.parse(since), clusterNow())),
        h('td.actions', checkButton('Check…', { from: from.branch, to: to.branch, group }, `Check ${name}`), ' ',
            ['broken', 'limited'].includes(state) && h('button', { 'data-ask': 'acceptPath', 'data-on': JSON.stringify(path), 'aria-label': `Accept ${name}` }, 'Accept…')));
}

/** @param {PathList} list */
const pathsTable = ({ paths, total }) => h('div.cards.paths', table('Paths', ['From', 'To', 'State', 'Group', 'Since', ''], paths.map(row)),
    total > paths.length && h('p.quiet', `${count(paths.length)} of ${count(total)} shown`));

/** @param {Record<string, number>} counts @param {string} [chosen] */
const pathCounts = (counts, chosen) => h('p.tabs.path-counts', h('span.quiet', Object.values(counts).some(Boolean) ? 'Probed paths:' : 'No paths are probed.'),
    Object.entries(PATH_STATES).map(([state, { sign, text }]) => counts[state] > 0
        && mark(sign, h('a', { href: `#/paths?state=${state}`, 'aria-current': state === chosen && 'true' }, `${count(counts[state])} ${text.toLowerCase()}`))));

/** @param {import('./types.js').Place} place */
export function pathsPage({ query: { state } }) {
    const path = `/v1/paths?${queryOf({ state, limit: String(PAGE_SIZE) })}`, problem = problemOf(path);
    /** @type {PathList | null} */
    const list = look(path);
    return [h('div.title', h('h1', 'Paths'), h('p.buttons', checkButton('Check path…', {}))),
        problem || !list ? h('p', problem?.detail ?? '…') : [pathCounts(list.counts, state), list.total > 0 && pathsTable(list)]];
}

/** @param {string} branch */
export function branchPathsView(branch) {
    const path = `/v1/paths?${queryOf({ branch })}`, problem = problemOf(path);
    /** @type {PathList | null} */
    const list = look(path);
    return h('section', h('div.title', h('h2', 'Paths'), h('p.buttons', checkButton('Check path…', { from: branch }))),
        problem || !list ? h('p', problem?.detail ?? '…') : list.total > 0 ? pathsTable(list) : h('p', 'No path of this branch is probed routinely.'));
}

/** @param {FormData} form @param {number} [turn] */
async function runTurn(form, turn) {
    const [from, to, group] = ['from', 'to', 'group'].map((name) => String(form.get(name) ?? '').trim() || undefined);
    let reply = await send('POST', '/v1/paths/checks', { from, to, group, turn });
    for (let polls = 0; reply.ok && reply.body.state !== 'done'; polls++) {
        if (polls === POLL_MAX) return { ok: false, body: { title: 'The check did not finish', detail: 'Check the state of the key servers, and try again' } };
        await new Promise((resolve) => { setTimeout(resolve, POLL_MS); });
        reply = await send('GET', `/v1/paths/checks/${reply.body.id}`);
    }
    return reply;
}

// The routers of a site take turns to send, and the first failure is the result.
/** @param {FormData} form @param {(text: string) => void} progress */
async function runCheck(form, progress) {
    progress('Sending probes in both directions…');
    const first = await runTurn(form);
    for (let turn = 1; first.ok && first.body.ok && turn < first.body.turns; turn++) {
        const next = await runTurn(form, turn);
        if (!next.ok || !next.body.ok) return next;
    }
    return first;
}

/** @param {boolean | null} value */
const yesOrNo = (value) => (value === null ? 'unknown' : value ? 'yes' : 'no');

/** @param {PathCheck} check */
const checkView = ({ ok, summary, group, shared_key: hasKey, directions }) => [
    h('p', mark(ok === null ? 'wait' : ok ? 'good' : 'bad', h('b', summary))),
    h('p.quiet', `Group ${group}. Shared key: ${yesOrNo(hasKey)}.`),
    directions.map((d) => h('div', h('h3', `From ${d.from} to ${d.to}`),
        h('p', stateView(d), `. Encrypted: ${d.protected === null && d.acl === 'part' ? 'partly' : yesOrNo(d.protected)}.`, h('br'), `Evidence: ${d.detail}`), d.remedy && h('p', `Remedy: ${d.remedy}`)))];

/** @param {string} label @param {string} name @param {string} value */
const field = (label, name, value) => h('label', label,
    h('input', { name, value, required: name !== 'group', autocomplete: 'off', autocapitalize: 'none', spellcheck: 'false' }));

/** @type {Record<string, (on: string) => import('./ask.js').Question>} */
export const PATH_ACTS = {
    checkPath(on) {
        const { from, to, group } = JSON.parse(on), hasGroups = look('/v1/overview')?.groups.length !== 1;
        return { title: 'Check path', button: 'Check', run: runCheck, told: checkView,
            details: h('p', "Two branches send each other encrypted probes. For each end, enter a branch's name or a host's address."),
            fields: [field('From', 'from', from), field('To', 'to', to), ...hasGroups ? [field('Group (optional)', 'group', group)] : []] };
    },
    acceptPath(on) {
        /** @type {Path} */
        const { from, to, group, state } = JSON.parse(on);
        return { title: `Accept the path from ${from.site || from.branch} to ${to.site || to.branch}`, button: 'Accept',
            says: [`The path from ${from.network} to ${to.network} in ${group} stays ${state}, but no longer raises an alarm.`, 'Accept it only if it was restricted on purpose.'],
            run: () => act('POST', '/v1/paths/accept', { from: from.network, to: to.network, group }) };
    },
};
