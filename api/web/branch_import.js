// branch_import.js - the dialogs that preview and import a CSV file of branches.
import { readBranches } from './branch_csv.js';
import { groupsField, refusal } from './branch_forms.js';
import { CsvError } from './csv.js';
import { act, look } from './data.js';
import { h, table } from './dom.js';
import { batchView, issueCommands } from './enrolment.js';
import { CREDENTIALS, branchCount, count, findingsView, labelsText, many, mark, shortList } from './words.js';

/** @typedef {import('./ask.js').Question} Question */
/** @typedef {import('./branch_csv.js').BranchTable & { file: string, replace: boolean, readmit: boolean, enrol: boolean }} Import */

const FILE_MAX_MIB = 24, ROWS_SHOWN = 5;

/** @param {Import} job @param {boolean} dryRun */
async function send({ branches, rows, replace, readmit }, dryRun) {
    const reply = await act('POST', `/v1/branches?replace=${replace}&dry_run=${dryRun}`, { branches, readmit });
    /** @type {{ index: number, detail: string }[] | undefined} */
    const errors = reply.body.errors;
    if (!errors) return reply;
    return { ok: false, body: { title: 'No branches were imported', lines: errors.map(({ index, detail }) => `Row ${rows[index]}: ${detail}`) } };
}

/**
 * Shows how the first rows were read. Secrets are not shown.
 * @param {Import} job
 */
const sampleView = ({ branches, rows }) => h('div.cards', table('First rows', ['Branch', 'Row', 'Site', 'Groups', 'Credential', 'Labels'],
    branches.slice(0, ROWS_SHOWN).map((b, i) => h('tr', h('th', { scope: 'row' }, b.identity), h('td', rows[i]), h('td', b.site), h('td', b.groups?.join(', ')),
        h('td', b.secret ? 'Key from the file' : CREDENTIALS[b.credential ?? '']), h('td', labelsText(b.labels ?? {}))))));

/** @param {Import} job @param {{ count: number, changes: string[], findings: string[], skipped?: string[] }} preview @returns {Question} */
function confirmation(job, { count: changed, changes, findings, skipped = [] }) {
    const replaces = job.replace && changed > 0, same = job.branches.length - changed - skipped.length;
    const warnings = [
        ...job.skippedColumns.map((n) => `Column ${n} is skipped; the known headings are identity, groups, site, credential, secret and label:KEY.`),
        ...findings.map((text) => text.replace(/use --readmit.*/, 'select "Readmit removed branches"'))];
    return {
        title: `Import ${job.file}`, button: 'Import', type: replaces ? 'replace' : undefined,
        says: [`${many(job.branches.length, 'row')}: ${count(changed)} to add${job.replace ? ' or change' : ''}, ${count(same)} unchanged, ${count(skipped.length)} skipped.`,
            replaces && 'A branch loses access if its row omits one of its groups or changes its credential.',
            job.enrol && 'Each branch that awaits enrolment gets a new command, which replaces an unused one.'],
        details: [findingsView(warnings), h('h3', 'First rows'), sampleView(job), changes.length > 0 && h('div', h('h3', 'Changes'), shortList(changes))],
        async run(_, progress) {
            const reply = await send(job, false);
            if (!reply.ok || !job.enrol) return reply;
            const identities = job.branches.filter((b) => b.credential === 'enrolment').map((b) => b.identity ?? '');
            return { ok: true, body: { ...reply.body, batch: await issueCommands(identities, progress) } };
        },
        told: ({ count: imported, batch }) => [h('p', mark('good', `Imported ${branchCount(imported)}.`)), batch && batchView(batch)],
    };
}

/** @param {FormData} form */
async function previewFile(form) {
    const file = /** @type {File} */ (form.get('file')), groups = form.getAll('groups').map(String);
    if (file.size > FILE_MAX_MIB << 20) return refusal(`${file.name}: the file is larger than ${FILE_MAX_MIB} MiB`);
    /** @type {Import} */
    let job;
    try {
        job = { ...readBranches(new Uint8Array(await file.arrayBuffer())), file: file.name, replace: form.has('replace'), readmit: form.has('readmit'), enrol: form.has('enrol') };
    } catch (error) {
        if (error instanceof CsvError) return refusal(`${file.name}: ${error.message}`);
        if (error instanceof DOMException) return refusal(`${file.name} has changed or cannot be read. Select it again`);
        throw error;
    }
    if (groups.length > 0) for (const branch of job.branches) branch.groups ??= groups;
    const reply = await send(job, true);
    return reply.ok ? { ...reply, next: confirmation(job, reply.body) } : reply;
}

/** @returns {Question} */
export function importBranches() {
    /** @type {import('./types.js').User | null} */
    const user = look('/v1/user', 30), mayEnrol = !user?.by_token || user.role === 'crypto-officer';
    const option = (/** @type {string} */ name, /** @type {string} */ text, disabled = false) => h('div', h('label', h('input', { type: 'checkbox', name, disabled }), text));
    return {
        title: 'Import branches', button: 'Preview', run: previewFile,
        says: ['The file needs a header row. Its columns are identity, groups, site, credential, secret and label:KEY, of which only identity is required.',
            'Either all rows are imported or none.'],
        fields: [h('label', 'CSV file', h('input', { type: 'file', name: 'file', required: true })),
            groupsField('Groups for rows that name none'),
            h('fieldset', h('legend', 'Options'),
                option('enrol', `Issue enrolment commands as a download${mayEnrol ? '' : ' (requires the crypto-officer role)'}`, !mayEnrol),
                option('replace', 'Replace branches that have other settings'), option('readmit', 'Readmit removed branches'))],
    };
}
