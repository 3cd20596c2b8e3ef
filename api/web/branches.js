// branches.js - the actions on branches, and the progress of a removal.
import { addBranch, editBranch } from './branch_forms.js';
import { importBranches } from './branch_import.js';
import { act, branchPath, clusterNow, look } from './data.js';
import { h } from './dom.js';
import { commandView, createEnrolment } from './enrolment.js';
import { clock, findingsView, mark } from './words.js';

/** @typedef {import('./types.js').Branch} Branch */
/** @typedef {import('./ask.js').Question} Question */

/** @param {string} time */
const timeOf = (time) => clock(Date.parse(time), clusterNow());

/** @param {import('./types.js').Eviction[]} evictions */
const cutOffTexts = (evictions) => evictions.flatMap((e) => e.cut_off?.text ?? []);

/**
 * @param {string | null} expected
 * @param {string} latest
 */
const endText = (expected, latest) => (expected && expected !== latest
    ? `by ${timeOf(expected)}, and at the latest by ${timeOf(latest)}` : `by ${timeOf(latest)}`);

/** @param {{ changes: string[], findings: string[], access_ends: string | null, access_expected: string | null, evictions: import('./types.js').Eviction[] }} result */
const removalOutcome = (result) => [
    h('p', result.evictions.length === 0 ? 'Access has ended: the branch holds no valid keys.'
        : result.evictions.at(-1)?.state === 'second-credential' ? `Access has not ended: ${result.evictions.at(-1)?.summary}.`
        : result.access_ends ? `Access is expected to end ${endText(result.access_expected, result.access_ends)}. The Branches page shows the progress.`
            : 'Access ends when the keys have been replaced. The Branches page shows the progress.'),
    findingsView([...result.findings, ...cutOffTexts(result.evictions)])];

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
    async removeBranch(identity) {
        const preview = await act('DELETE', `${branchPath(identity)}?dry_run=true`);
        return { title: `Remove branch ${identity}`, button: 'Remove branch', type: identity, told: removalOutcome,
            run: () => act('DELETE', branchPath(identity)),
            says: ['Revokes its access to all of its groups, and deletes its own key if it has one.',
                'The other branches receive new keys. Until then, the branch can still decrypt their traffic.',
                'If its hardware was stolen, also revoke its certificate or replace any shared key.'],
            details: preview.ok ? findingsView(preview.body.findings) : undefined };
    },
};

/**
 * The list and the page of a branch show the same buttons.
 * @param {Branch} b
 */
export function branchButtons({ identity, groups, status }) {
    const button = (/** @type {string} */ text, /** @type {string} */ name, on = identity) =>
        h('button', { 'data-ask': name, 'data-on': on, 'aria-label': `${text} ${identity}` }, `${text}…`);
    return [status.state === 'not-enrolled' && groups.length > 0 && button('Enrol', 'enrol', JSON.stringify([groups[0], identity])),
        ' ', button('Edit', 'editBranch'), ' ', button('Remove', 'removeBranch')];
}

/** Lists the groups whose keys a removed router can still use. */
export function evictionsView() {
    /** @type {import('./types.js').Eviction[]} */
    const groups = look('/v1/evictions', 2)?.evictions ?? [];
    return [...groups.filter((e) => e.state !== 'done').map((e) => h('p', { role: 'status' },
        mark('wait', `Group ${e.group}: ${e.summary}.`, e.ends ? ` Removed branches are expected to lose access ${endText(e.expected, e.ends)}.` : ''))),
    findingsView(cutOffTexts(groups))];
}
