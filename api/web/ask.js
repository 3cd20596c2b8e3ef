// ask.js - acts. Each says first what it hits, in numbers; what cuts somebody off is typed, not clicked.
import { BRANCH_ACTS } from './branches.js';
import { act, look } from './data.js';
import { h } from './dom.js';
import { draftOf, shutOut } from './draft.js';
import { clock, many, mark } from './words.js';

/** @typedef {{ title: string, button: string, type?: string, says: (string | false)[], fields?: Element[], told?: (body: any) => import('./dom.js').Child, run: (form: FormData) => Promise<{ ok: boolean, body: any }> }} Question */

const CHANGES_SHOWN = 8;
const dialog = /** @type {HTMLDialogElement} */ (document.getElementById('ask'));
dialog.addEventListener('close', () => dialog.open || dialog.replaceChildren()); // It may contain an enrolment token.
/** @param {string} name @returns {import('./types.js').Group | undefined} */
const group = (name) => look('/v1/overview')?.groups.find((/** @type {any} */ g) => g.name === name);
/** @param {string} name */
const at = (name) => `/v1/groups/${encodeURIComponent(name)}`;

/** @type {Record<string, (on: string) => Question | Promise<Question>>} */
const ACTS = {
    ...BRANCH_ACTS,
    rekey(name) {
        const g = group(name), hit = many(g?.members ?? 0, 'member'), used = g?.keys.find((k) => k.use === 'in-use');
        const sick = g?.troubles.reduce((n, t) => n + t.members, 0) ?? 0;
        return { title: `Rekey ${name}`, button: `Rekey ${hit}`, run: () => act('POST', `${at(name)}/rekey`), says: [
            `Affects ${hit}. No traffic is lost.`,
            used !== undefined && `Members that support only RFC 6407 keep using the current key until it expires at ${clock(Date.parse(used.until), Date.now())}.`,
            sick > 0 && `${many(sick, 'member')} with problems may miss the rekey and keep the old key until it expires.`] };
    },
    remove(on) {
        const [name, identity] = JSON.parse(on), others = Math.max(0, (group(name)?.members ?? 1) - 1);
        const wait = 60 + Math.ceil(others / 100); // docs/design/security.md: a minute, and 1 s for each 100
        return { title: `Remove ${identity}`, button: 'Remove 1 member', type: identity, says: [
            `Removes this member from ${name} immediately and bars it until you admit it again.`,
            `${many(others, 'other member')} will change keys within ${wait} s, without packet loss.`,
            `The removed member can still decrypt group traffic for about ${wait + 60} s.`],
        told: ({ others_with_that_key: keys, key_of: range }) => keys > 0
            && mark('warn', `${identity} was removed. It used the pre-shared key for ${range}, which ${many(keys, 'other member has', 'other members have')}: change that key too.`),
        run: () => act('POST', `${at(name)}/members/${encodeURIComponent(identity)}/remove`) };
    },
    admit(on) {
        const [name, identity] = JSON.parse(on);
        return { title: `Admit ${identity}`, button: 'Admit 1 member', says: [
            `The member may register in ${name} again. It does so when it next receives a packet from another site.`,
            'To register immediately, run "gm-agent clear crypto gdoi" on the member.', 'Other members are not affected.'],
        run: () => act('POST', `${at(name)}/members/${encodeURIComponent(identity)}/admit`) };
    },
    apply(path) {
        const draft = draftOf(path), { base, outcome } = draft, out = shutOut(outcome);
        return {
            title : `Apply as revision ${base + 1}`,
            button : 'Apply',
            type : out > 0 ? String(out) : undefined,
            says : [
                `${many(outcome?.count ?? 0, 'change')}.`,
                out > 0 ? `Denies access to ${many(out, 'registered member')}.`
                        : 'No registered member loses access, and no traffic is lost.',
                'You can undo this revision later.'
            ],
            run : () => draft.apply(base)
        };
    },
    rollback : (number) => reversal('rollback', number, `Roll back to revision ${number}`, 'Roll back'),
    undo : (number) => reversal('undo', number, `Undo revision ${number}`, 'Undo'),
};

/**
 * The change is bound to the previewed revision, so that it cannot restore more than was confirmed.
 * @param {string} route @param {string} number @param {string} title @param {string} button
 * @returns {Promise<Question>}
 */
async function reversal(route, number, title, button)
{
    const request = {revision : Number(number)};
    const {ok, body} = await act('POST', `/v1/policy/${route}?dry_run=true`, request, {'If-Match' : '*'});
    if (!ok)
        return {title, button, says : [ whyNot(body) ], run : async () => ({ok, body})};
    const out = shutOut(body), {changes, restores = []} = body;
    return {
        title,
        button,
        type : restores.length > 0 ? 'restore'
               : out > 0           ? String(out)
                                   : undefined,
        says : [
            ...restores.map((/** @type {string} */ line) => `Restores access: ${line}`),
            out > 0 ? `Denies access to ${many(out, 'registered member')}.`
                    : 'No registered member loses access, and no traffic is lost.',
            ...changes.slice(0, CHANGES_SHOWN),
            changes.length > CHANGES_SHOWN && `${many(changes.length - CHANGES_SHOWN, 'more change')}.`,
            ...body.findings, 'This creates a new revision; the history is kept.'
        ],
        run : () => act('POST', `/v1/policy/${route}`, request, {'If-Match' : `"${body.revision}"`})
    };
}

/**
 * The detail often begins with the title.
 * @param {{ title?: string, detail?: string }} problem
 */
function whyNot({ title = 'Refused', detail = '' }) {
    const rest = detail.toLowerCase().startsWith(title.toLowerCase()) ? detail.slice(title.length).replace(/^: /, '') : detail;
    return rest ? `${title}: ${rest}` : title;
}

/**
 * The dialog stays until it is done, and says why if it is refused.
 * @param {string} name @param {string} on @param {() => void} done
 */
export async function ask(name, on, done) {
    const { title, says, type, button, fields, run, told } = await ACTS[name](on), why = h('p', { role: 'alert' });
    const pattern = type?.replace(/[\\^$.*+?()[\]{}|/-]/g, '\\$&');
    const yes = /** @type {HTMLButtonElement} */ (h('button.act', { value: 'yes' }, button));
    const form = h('form', { method: 'dialog' },
        h('h2', { id: 'ask-title' }, title),
        h('ul', says.filter((line) => line !== false).map((line) => h('li', line))),
        fields,
        type !== undefined && h('label', 'To confirm, type ', h('b', type),
            h('input', { required: true, pattern, title: type, autocomplete: 'off', spellcheck: 'false' })),
        why,
        h('p.buttons', yes, h('button', { value: 'no', formnovalidate: true, autofocus: type === undefined && !fields }, 'Cancel')));
    form.addEventListener('submit', async (event) => {
        if (/** @type {SubmitEvent} */ (event).submitter !== yes) return;
        event.preventDefault();
        yes.disabled = true;
        const { ok, body } = await run(new FormData(/** @type {HTMLFormElement} */ (form)));
        yes.disabled = false;
        const more = ok && told?.(body);
        if (more) form.replaceChildren(h('h2', { id: 'ask-title' }, 'Done'), h('div', { role: 'alert' }, more), h('p.buttons', h('button', { value: 'no', autofocus: true }, 'Close')));
        else if (ok) dialog.close();
        else why.textContent = whyNot(body);
        done();
    });
    dialog.replaceChildren(form);
    if (!dialog.open) dialog.showModal();
}
