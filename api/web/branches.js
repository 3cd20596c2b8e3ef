// branches.js - lists branches, and offers the actions on them.
import { addBranch, editBranch } from './branch_forms.js';
import { importBranches } from './branch_import.js';
import { act, branchPath, clusterNow, look, problemOf } from './data.js';
import { h, table } from './dom.js';
import { commandView, createEnrolment } from './enrolment.js';
import { memberLink } from './overview.js';
import { CREDENTIALS, clock, findingsView, labelsText, mark } from './words.js';

/** @typedef {import('./types.js').Branch} Branch */
/** @typedef {import('./ask.js').Question} Question */

/** @type {Record<string, string>} Registration says nothing about health, so these have no sign. */
const STATES = { 'not-enrolled': 'Not enrolled', 'not-registered': 'Not registered', registered: 'Registered', barred: 'Barred' };

/** @param {string} time */
const timeOf = (time) => clock(Date.parse(time), clusterNow());

/** @param {{ changes: string[], findings: string[], access_ends: string | null, evictions: unknown[] }} result */
const removalOutcome = (result) => [
    h('p', result.evictions.length === 0 ? 'Access has ended: the branch holds no valid keys.'
        : result.access_ends ? `Access is expected to end by ${timeOf(result.access_ends)}. The Branches page shows the progress.`
            : 'Access ends when the keys have been replaced. The Branches page shows the progress.'),
    findingsView(result.findings)];

/** @type {Record<string, (on: string) => Question | Promise<Question>>} */
export const BRANCH_ACTS = {
    addBranch,
    editBranch,
    importBranches,
    enrol(on) {
        const [group, identity] = JSON.parse(on);
        return { title: `Enrol ${identity}`, button: 'Create token', says: ['Creates a one-time token with which the branch fetches its own key.'],
            run: () => createEnrolment(group, identity), told: (result) => commandView(identity, result.command) };
    },
    removeBranch: (identity) => ({ title: `Remove branch ${identity}`, button: 'Remove branch', type: identity, told: removalOutcome,
        run: () => act('DELETE', branchPath(identity)),
        says: ['Revokes its access to all of its groups, and deletes its own key if it has one.',
            'The other members receive new keys. Until then, the branch can still decrypt their traffic.',
            'If the router was stolen, also revoke its certificate or replace any shared key.'] }),
};

/** @param {Branch} b */
const branchRow = (b) => h('tr',
    h('th', { scope: 'row' }, b.status.registered_in.length ? memberLink(b.status.registered_in[0], b.identity) : b.identity),
    h('td', b.site), h('td', STATES[b.status.state]), h('td', b.groups.join(', '), !b.status.provisioned && h('span.quiet', ' (from member lists)')),
    h('td', CREDENTIALS[b.credential]),
    h('td.quiet', labelsText(b.labels)),
    h('td.actions', b.status.state === 'not-enrolled' && b.groups.length > 0
        && h('button', { 'data-ask': 'enrol', 'data-on': JSON.stringify([b.groups[0], b.identity]), 'aria-label': `Enrol ${b.identity}` }, 'Enrol…'),
    ' ', h('button', { 'data-ask': 'editBranch', 'data-on': b.identity, 'aria-label': `Edit ${b.identity}` }, 'Edit…'),
    ' ', h('button', { 'data-ask': 'removeBranch', 'data-on': b.identity, 'aria-label': `Remove ${b.identity}` }, 'Remove…')));

/** @param {string} label @param {Branch[]} branches */
const branchTable = (label, branches) => h('div.cards', table(label, ['Branch', 'Site', 'State', 'Groups', 'Credential', 'Labels', ''], branches.map(branchRow)));

/**
 * The search results that the member list lacks. Returns null until the server has answered.
 * @param {string} q @param {string} group
 */
export function unregisteredBranches(q, group) {
    const path = `/v1/branches?${new URLSearchParams({ q, ...group && { group } })}`;
    /** @type {{ branches?: Branch[], next: string | null } | null} */
    const page = look(path), problem = problemOf(path);
    if (!page) return problem && [h('p', `Branches could not be searched: ${problem.detail}`)];
    const waiting = page.branches?.filter((b) => b.status.registered_in.length === 0) ?? [], label = 'Branches that are not registered';
    return [...waiting.length > 0 ? [h('h2', label), branchTable(label, waiting)] : [],
        ...page.next || waiting.length < (page.branches?.length ?? 0)
            ? [h('p.more', h('a', { href: `#/branches?${new URLSearchParams({ match: q })}` }, 'Show all matching branches'))] : []];
}

/** Lists the groups whose keys a removed router can still use. */
function evictions() {
    /** @type {import('./types.js').Eviction[]} */
    const groups = look('/v1/evictions', 2)?.evictions ?? [];
    return groups.filter((e) => e.state !== 'done').map((e) => h('p', { role: 'status' },
        mark('wait', `Group ${e.group}: ${e.summary}.`, e.ends ? ` Removed routers are expected to lose access by ${timeOf(e.ends)}.` : '')));
}

/** @param {string} cursor */
function removedPage(cursor) {
    const path = `/v1/removed-branches?${new URLSearchParams({ ...cursor && { cursor } })}`;
    /** @type {{ branches?: { identity: string, removed: string, partly_readmitted: boolean }[], next: string | null } | null} */
    const page = look(path);
    return [h('h1', 'Removed branches'), evictions(),
        page?.branches?.length ? table('Removed branches', ['Branch', 'Removed'],
            page.branches.map((b) => h('tr', h('th', { scope: 'row' }, b.identity), h('td', timeOf(b.removed), b.partly_readmitted && ' (admitted to some groups)'))))
            : h('p', problemOf(path)?.detail ?? (page ? 'No branch has been removed.' : '…')),
        h('p.tabs', h('a', { href: '#/branches' }, 'Current branches'),
            page?.next && h('a', { href: `#/branches/removed?${new URLSearchParams({ cursor: page.next })}` }, 'Next page'))];
}

/** @param {import('./types.js').Place} place */
export function branchesPage({ path: [, list], query: { match = '', cursor = '' } }) {
    if (list === 'removed') return removedPage(cursor);
    const path = `/v1/branches?${new URLSearchParams({ ...match && { q: match }, ...cursor && { cursor } })}`;
    /** @type {{ branches?: Branch[], next: string | null } | null} */
    const page = look(path);
    const pageLink = (/** @type {string} */ from, /** @type {string} */ text) => h('a', { href: `#/branches?${new URLSearchParams({ match, cursor: from })}` }, text);
    return [h('h1', 'Branches'), evictions(),
        h('form.filters', h('label', 'Address, site or label', h('input', { name: 'match', value: match })), h('button', 'Filter'),
            Object.entries({ addBranch: 'Add branch…', importBranches: 'Import CSV…' }).map(([name, text]) =>
                h('button', { type: 'button', 'data-ask': name, disabled: !look('/v1/overview')?.groups?.length }, text))),
        page?.branches?.length ? branchTable('Branches', page.branches)
            : h('p', problemOf(path)?.detail ?? (page ? 'No branches found. Members that only the policy admits are listed under Members.' : '…')),
        h('p.tabs', cursor && pageLink('', 'First page'), page?.next && pageLink(page.next, 'Next page'),
            h('a', { href: '#/branches/removed' }, 'Removed'))];
}
