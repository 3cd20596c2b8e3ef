// branch_list.js - the list of all routers, and that of the removed ones. The server filters, sorts, counts and pages them.
import { branchButtons, evictionsView } from './branches.js';
import { clusterNow, look, problemOf } from './data.js';
import { h, table } from './dom.js';
import { branchLink, listLink, queryOf } from './links.js';
import { STATES, branchCount, branchState, clock, count, labelsText, mark, networksView, span, timesIn } from './words.js';

/** @typedef {import('./types.js').Branch} Branch */
/** @typedef {import('./types.js').BranchList} BranchList */
/** @typedef {import('./links.js').Filter} Filter */

/** The headings, each with its sort key if it has one. */
const COLUMNS = [['Branch', 'identity'], ['Site', 'site'], ['Health', 'state'], ['Cause'], ['Host name, networks'], ['Groups'], ['Backend', 'backend'], ['Version', 'version'],
    ['Last contact', 'last_contact'], ['']];

/** @type {BranchList | null} The previous list stays until the next one arrives, or the page would flicker at each letter of a search. */
let previous = null;

/** @param {Filter} filter */
function headings(filter) {
    const sort = filter.sort || 'identity';
    return COLUMNS.map(([label, key]) => (key === undefined ? label
        : h('th.sortable', { 'aria-sort': sort === key ? 'ascending' : sort === `-${key}` && 'descending' },
            listLink({ ...filter, sort: sort === key ? `-${key}` : key }, label))));
}

/** @param {Branch} b @param {Filter} filter @param {number} now */
function row(b, filter, now) {
    const { state, cause, summary, reason } = b.health, labels = labelsText(b.labels);
    return h('tr',
        h('th', { scope: 'row' }, branchLink(b.identity), b.address && b.address !== b.identity && h('div.quiet', b.address)),
        h('td.site', b.site || null, labels !== '' && h('div.quiet', labels)),
        h('td.state', mark(...branchState(state, b.status.faulty_paths))),
        h('td.why', cause && listLink({ ...filter, state: '', cause }, summary), state !== 'healthy' && h('div.quiet', timesIn(reason))),
        h('td.networks', b.status.host_name, b.status.networks && networksView(b.status.networks, 1)),
        h('td', b.groups.join(', ') || null),
        h('td', b.backend),
        h('td', b.version),
        h('td.contact', { title: b.last_contact }, b.last_contact && `${span(now - Date.parse(b.last_contact))} ago`),
        h('td.actions', branchButtons(b)));
}

/** @param {Filter} filter @param {Record<string, number>} counts */
function stateTabs(filter, counts) {
    const all = Object.keys(STATES).reduce((sum, state) => sum + counts[state], 0), chosen = filter.state ?? '';
    return h('p.tabs', { role: 'group', 'aria-label': 'State' }, Object.entries({ '': 'All', attention: 'Needs attention', ...STATES }).map(([state, label]) =>
        listLink({ ...filter, state, cause: '' }, `${label} ${count(state ? counts[state] : all)}`, state === chosen && !filter.cause)),
    filter.cause && listLink({ ...filter, cause: '' }, `Cause: ${filter.cause} ✕`, true),
    filter.label && listLink({ ...filter, label: '' }, `Label: ${filter.label} ✕`, true),
    filter.paths && listLink({ ...filter, paths: '' }, `Paths: ${filter.paths} ✕`, true));
}

/** @param {Filter} filter @param {import('./types.js').Group[]} groups */
const groupTabs = (filter, groups) => (groups.length > 1 || Boolean(filter.group)) && h('p.tabs', { role: 'group', 'aria-label': 'Group' },
    ['', ...groups.map((g) => g.name)].map((group) => listLink({ ...filter, group }, group || 'All groups', group === (filter.group ?? ''))));

/** @param {Filter} filter */
const emptyView = ({ q, ...rest }) => h('p', 'No branches found.',
    q && !rest.state && !rest.cause && [' If a branch cannot register, ', h('a', { href: `#/events?${queryOf({ q })}` }, 'search the events for it'), '.']);

/** @param {string | undefined} cursor */
function removedPage(cursor) {
    const path = `/v1/removed-branches?${queryOf({ cursor })}`;
    /** @type {{ branches?: { identity: string, removed: string, partly_readmitted: boolean }[], next: string | null } | null} */
    const page = look(path);
    return [h('h1', 'Removed branches'), evictionsView(),
        page?.branches?.length ? table('Removed branches', ['Branch', 'Removed'], page.branches.map((b) => h('tr',
            h('th', { scope: 'row' }, branchLink(b.identity)),
            h('td', clock(Date.parse(b.removed), clusterNow()), b.partly_readmitted && ' (admitted to some groups)'))))
            : h('p', problemOf(path)?.detail ?? (page ? 'No branch has been removed.' : '…')),
        h('p.tabs.more', listLink({}, 'Current branches'),
            page?.next && h('a', { href: `#/branches/removed?${queryOf({ cursor: page.next })}` }, 'Next page'))];
}

/** @param {import('./types.js').Place} place */
export function branchesPage({ path: [, which], query: { q, group, state, cause, label, paths, sort, cursor } }) {
    if (which === 'removed') return removedPage(cursor);
    const filter = { q, group, state, cause, label, paths, sort }, path = `/v1/branches?${queryOf({ ...filter, cursor })}`, now = clusterNow();
    /** @type {BranchList | null} */
    const answer = look(path), problem = problemOf(path), list = problem ? null : answer ?? previous;
    /** @type {import('./types.js').Group[]} */
    const groups = look('/v1/overview')?.groups ?? [];
    previous = list;
    return [
        h('div.title',
            h('h1', list && answer ? branchCount(list.total) : 'Branches', q && ` matching "${q}"`, !answer && !problem && '…'),
            h('p.buttons', Object.entries({ addBranch: 'Add branch…', importBranches: 'Import CSV…' }).map(([name, text]) =>
                h('button', { 'data-ask': name, disabled: groups.length === 0 }, text)), h('a', { href: '#/branches/removed' }, 'Removed'))),
        h('div', evictionsView()),
        problem && h('p', { role: 'alert' }, `The branches could not be listed: ${problem.detail ?? problem.title}. `, listLink({}, 'Show all branches')),
        list && [stateTabs(filter, list.counts), groupTabs(filter, groups),
            list.branches.length === 0 ? answer && emptyView(filter)
                : h('div.cards.branches', { 'aria-busy': !answer && 'true' }, table('Branches', headings(filter), list.branches.map((b) => row(b, filter, now)))),
            answer && (cursor || answer.next) && h('p.tabs.more', h('span.quiet', `${count(answer.branches.length)} of ${count(answer.total)} shown`),
                cursor && listLink(filter, 'First page'), answer.next && listLink({ ...filter, cursor: answer.next }, 'Next page'))]].flat();
}
