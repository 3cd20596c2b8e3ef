// branch_forms.js - the dialogs that add and edit a branch.
import { act, branchPath, look, send } from './data.js';
import { h, select } from './dom.js';
import { commandView, createEnrolment } from './enrolment.js';
import { CREDENTIALS, findingsView, mark } from './words.js';

/** @typedef {import('./types.js').Branch} Branch */
/** @typedef {import('./ask.js').Question} Question */
/** @typedef {Pick<Branch, 'credential' | 'groups' | 'site' | 'labels'>} Settings */

/** @param {string} title */
export const refusal = (title) => ({ ok: false, body: { title } });

/** @param {string} legend @param {string[]} [chosen] By default, the only group. */
export function groupsField(legend, chosen) {
    /** @type {string[]} */
    const known = (look('/v1/overview')?.groups ?? []).map((/** @type {import('./types.js').Group} */ g) => g.name);
    const checked = chosen ?? (known.length === 1 ? known : []);
    return h('fieldset', h('legend', legend), [...new Set([...known, ...checked])].map((name) =>
        h('label', h('input', { type: 'checkbox', name: 'groups', value: name, checked: checked.includes(name) }), name)));
}

/** @param {Record<string, string>} labels */
const labelLines = (labels) => Object.entries(labels).map((label) => label.join('=')).join('\n');

/** @param {Branch} [branch] */
const settingsFields = (branch) => [
    h('label', 'Site name', h('input', { name: 'site', value: branch?.site, autocomplete: 'off' })),
    h('label', 'Credential', select({ name: 'credential' }, CREDENTIALS, branch?.credential ?? 'enrolment')),
    groupsField('Groups', branch?.groups),
    h('label', 'Labels, one KEY=VALUE per line', h('textarea', { name: 'labels', rows: 2, spellcheck: 'false' }, labelLines(branch?.labels ?? {})))];

/** @param {FormData} form @param {Branch} [branch] @returns {Settings | string} The settings, or what is wrong with them. */
function readSettings(form, branch) {
    const groups = form.getAll('groups').map(String), labels = new Map();
    const lines = String(form.get('labels')).replaceAll('\r', ''), isUntouched = lines === labelLines(branch?.labels ?? {});
    if (groups.length === 0) return 'Select at least one group';
    for (const line of isUntouched ? [] : lines.split('\n').filter((text) => text.trim() !== '')) {
        const at = line.indexOf('='), key = line.slice(0, at).trim();
        if (at < 0 || key === '') return `Label "${line}": expected KEY=VALUE`;
        if (labels.has(key)) return `Label "${key}" is listed more than once`;
        labels.set(key, line.slice(at + 1).trim());
    }
    return { credential: /** @type {Branch['credential']} */ (form.get('credential')), groups, site: String(form.get('site')).trim(),
        labels: isUntouched ? branch?.labels ?? {} : Object.fromEntries(labels) };
}

/** @param {any} result */
const addedView = ({ identity, enrolment, findings }) => (enrolment || findings.length > 0) && [findingsView(findings),
    enrolment && (enrolment.ok ? commandView(identity, enrolment.body.command)
        : mark('warn', `${identity} was added without a token: ${enrolment.body.detail}. A crypto officer can select Enrol in its row.`))];

/** @param {string} identity @param {Settings & { readmit?: boolean }} settings @returns {Promise<{ ok: boolean, body: any, next?: Question }>} */
async function create(identity, settings) {
    const added = await act('PUT', branchPath(identity), settings, { 'If-None-Match': '*' });
    if (added.body.status === 412) return refusal(`Branch ${identity} already exists`);
    if (added.body.type?.endsWith(':readmission-required'))
        return { ok: true, body: added.body, next: { title: `Readmit ${identity}`, button: 'Readmit', type: identity, told: addedView,
            says: [`${identity} was removed. If its old credential is still valid, the removed router can return.`],
            run: () => create(identity, { ...settings, readmit: true }) } };
    if (!added.ok || settings.credential !== 'enrolment') return added;
    return { ok: true, body: { ...added.body, identity, enrolment: await createEnrolment(settings.groups[0], identity) } };
}

/** @param {FormData} form */
async function add(form) {
    const settings = readSettings(form);
    return typeof settings === 'string' ? refusal(settings) : create(String(form.get('identity')).trim(), settings);
}

/** @returns {Question} */
export const addBranch = () => ({
    title: 'Add a branch', button: 'Add branch', says: ['Enrolling a removed address readmits it.'], run: add, told: addedView,
    fields: [h('label', 'WAN address, or the name in its certificate', h('input', { name: 'identity', required: true, autocomplete: 'off', spellcheck: 'false' })),
        ...settingsFields()],
});

/**
 * What an edit does to the access of the branch.
 * @param {Branch} branch @param {Settings} settings @param {boolean} readmits
 */
function consequences({ credential, groups }, settings, readmits) {
    const left = groups.filter((name) => !settings.groups.includes(name));
    return [
        left.length > 0 && `The branch loses access to ${left.join(', ')}. If it holds their keys, the keys are replaced.`,
        settings.credential !== credential && 'The branch loses access until it registers with the new credential. If it holds group keys, they are replaced.',
        readmits && 'This address was removed. Saving readmits it.',
    ].filter((line) => line !== false);
}

/**
 * The edit is bound to the version that the form shows. A router that only the policy admits has no version, and saving adds it as a branch.
 * @param {string} identity @returns {Promise<Question>}
 */
export async function editBranch(identity) {
    const title = `Edit branch ${identity}`, button = 'Save', found = await send('GET', branchPath(identity));
    if (!found.ok) return { title, problem: found.body };
    /** @type {Branch} */
    const branch = found.body;
    const told = (/** @type {{ findings: string[] }} */ { findings }) => findings.length > 0 && findingsView(findings);

    /** @param {Settings} settings @param {string} query @param {boolean} readmit */
    async function put(settings, query, readmit) {
        const reply = await act('PUT', branchPath(identity) + query, { ...settings, readmit }, found.tag ? { 'If-Match': found.tag } : { 'If-None-Match': '*' });
        return reply.body.status === 412 ? refusal('The branch was changed or removed while you were editing. Cancel, and open it again') : reply;
    }

    /** @param {FormData} form */
    async function run(form) {
        const settings = readSettings(form, branch);
        if (typeof settings === 'string') return refusal(settings);
        const preview = await put(settings, '?dry_run=true', true);
        if (!preview.ok) return preview;
        const readmits = preview.body.changes.some((/** @type {string} */ line) => line.startsWith(`branch ${identity} readmitted`));
        const says = consequences(branch, settings, readmits);
        if (says.length === 0) return put(settings, '', false);
        return { ...preview, next: { title, button, says: [...says, ...preview.body.findings], type: identity, told, run: () => put(settings, '', readmits) } };
    }

    return { title, button, run, told, fields: settingsFields(branch),
        says: [!branch.status.provisioned && 'This branch has its groups from the policy. After you save, it can join only the groups selected here.'] };
}
