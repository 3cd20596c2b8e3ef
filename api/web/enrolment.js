// enrolment.js - issues enrolment commands, and presents them for copying or as a file. The server composes each command.
import { writeRows } from './csv.js';
import { branchPath, send } from './data.js';
import { h } from './dom.js';
import { branchCount, count, many, mark, shortList } from './words.js';

/** @typedef {{ rows: string[][], failures: string[], unissued: number }} Batch */

const PROGRESS_STEP = 10;
const SECRET_NOTE = 'works once, expires in 24 hours and is not shown again';
/** These statuses concern one branch. After any other, the remaining requests would fail too. */
const BRANCH_STATUSES = [404, 409, 422];

/** @param {string} group @param {string} member */
export const createEnrolment = (group, member) => send('POST', `/v1/groups/${encodeURIComponent(group)}/enrolments`, { member, readmit: false });

/**
 * Browsers offer navigator.clipboard only in a secure context, and can deny it. The text stays selected for copying manually.
 * @param {Element} element
 */
async function copyText(element) {
    getSelection()?.selectAllChildren(element);
    try {
        await navigator.clipboard.writeText(element.textContent ?? '');
        return true;
    } catch {
        return document.execCommand('copy');
    }
}

/** @param {string} identity @param {string} command */
export function commandView(identity, command) {
    const code = h('code.command', command), copy = h('button', { type: 'button' }, 'Copy'), result = h('span', { role: 'status' });
    copy.addEventListener('click', async () => {
        result.textContent = await copyText(code) ? 'Copied.' : 'The browser refused to copy. The command is selected; copy it manually.';
    });
    return [h('p', `Install the agent package on ${identity}, then run this there as root:`), h('p', code), h('p', copy, ' ', result),
        h('p.quiet', `The command contains a secret token, which ${SECRET_NOTE}.`)];
}

/**
 * Issues a command for each branch that awaits enrolment.
 * @param {string[]} identities @param {(text: string) => void} progress @returns {Promise<Batch>}
 */
export async function issueCommands(identities, progress) {
    /** @type {Batch} */
    const batch = { rows: [], failures: [], unissued: 0 };
    for (const [i, identity] of identities.entries()) {
        if (i % PROGRESS_STEP === 0) progress(`Issuing enrolment commands: ${count(i)} of ${count(identities.length)}`);
        const found = await send('GET', branchPath(identity)), branch = found.body;
        if (found.ok ? branch.status.state !== 'not-enrolled' : branch.status === 404) continue;
        const { ok, body } = !found.ok ? found
            : branch.groups.length > 0 ? await createEnrolment(branch.groups[0], branch.identity) : { ok: false, body: { status: 422, detail: 'it has no group' } };
        if (ok) {
            batch.rows.push([branch.identity, branch.groups[0], branch.site, body.command]);
            continue;
        }
        batch.failures.push(`${identity}: ${body.detail ?? body.title}`);
        if (!BRANCH_STATUSES.includes(body.status)) return { ...batch, unissued: identities.length - i - 1 };
    }
    return batch;
}

/** @param {string[][]} rows */
function download(rows) {
    const url = URL.createObjectURL(new Blob([writeRows(['identity', 'group', 'site', 'command'], rows)], { type: 'text/csv' }));
    /** @type {HTMLElement} */ (h('a', { href: url, download: 'enrolment-commands.csv' })).click();
    URL.revokeObjectURL(url);
}

/** @param {Batch} batch */
export function batchView({ rows, failures, unissued }) {
    const save = h('button', { type: 'button', autofocus: true }, `Download ${many(rows.length, 'enrolment command')}`);
    save.addEventListener('click', () => download(rows));
    return [
        rows.length > 0 && h('p', save),
        rows.length > 0 && h('p.quiet', `Download the file now, and keep it private: each command contains a secret token, which ${SECRET_NOTE}.`),
        rows.length + failures.length === 0 && h('p', 'No branch in the file awaits enrolment.'),
        failures.length > 0 && h('div', h('p', mark('bad', `No command was issued for ${branchCount(failures.length + unissued)}. `,
            'Select Enrol in their rows, or import the file again, which replaces the unused commands.')), shortList(failures))];
}
