// ask.js - acts. Each says first what it hits, in numbers; what cuts somebody off is typed, not clicked.
import { BRANCH_ACTS } from './branches.js';
import { act, look } from './data.js';
import { h } from './dom.js';
import { draftOf } from './draft.js';
import { confirmationText, consentQuery, outcomeView } from './outcome.js';
import { PATH_ACTS } from './paths.js';
import { branchCount, mark, shortList } from './words.js';

/** @typedef {import('./dom.js').Child} Child */
/** @typedef {{ title?: string, detail?: string, lines?: string[], effects?: string[] }} Refusal */
/**
 * @typedef {object} Question
 * @property {string} title
 * @property {Refusal} [problem] Why the action is unavailable. The dialog then has nothing to run.
 * @property {(string | false)[]} [says]
 * @property {Child} [details]
 * @property {Element[]} [fields]
 * @property {string} [type] The text that the user must type to confirm a destructive action, whose button is red.
 * @property {string} [button]
 * @property {(form: FormData, progress: (text: string) => void) => Promise<{ ok: boolean, body: any, next?: Question }>} [run] With next, the dialog continues.
 * @property {(body: any) => Child} [told] What to show after success. Without it, the dialog closes.
 */

const dialog = /** @type {HTMLDialogElement} */ (document.getElementById('ask'));
dialog.addEventListener('close', () => dialog.open || dialog.replaceChildren()); // It may contain an enrolment token.
// A running action keeps its dialog, because the result may contain tokens. Cancelling the cancel event would stop only the first Escape.
addEventListener('keydown', (event) => event.key === 'Escape' && dialog.querySelector('form[aria-busy]') && event.preventDefault());
/** @param {string} name @returns {import('./types.js').Group | undefined} */
const group = (name) => look('/v1/overview')?.groups.find((/** @type {any} */ g) => g.name === name);
/** @param {string} name */
const at = (name) => `/v1/groups/${encodeURIComponent(name)}`;

/** @type {Record<string, (on: string) => Question | Promise<Question>>} */
const ACTS = {
    ...BRANCH_ACTS,
    ...PATH_ACTS,
    rekey(name) {
        const g = group(name), hit = branchCount(g?.members ?? 0);
        const sick = g?.troubles.filter((t) => !['absent', 'departed'].includes(t.trouble)).reduce((n, t) => n + t.members, 0) ?? 0;
        return { title: `Rekey ${name}`, button: `Rekey ${hit}`, run: () => act('POST', `${at(name)}/rekey`), says: [
            `Sends a new traffic key to ${hit}.`,
            sick > 0 && `${branchCount(sick)} with problems may miss the rekey and keep the old key until it expires.`] };
    },
    admit(on) {
        const [name, identity] = JSON.parse(on);
        return { title: `Admit ${identity} to ${name}`, button: 'Admit', says: [
            `The branch may register in ${name} again. It does so when it next receives a packet from another branch.`,
            'To register immediately, run "gm-agent clear crypto gdoi" on a Linux branch.', 'Other branches are not affected.'],
        run: () => act('POST', `${at(name)}/members/${encodeURIComponent(identity)}/admit`) };
    },
    apply(path) {
        const draft = draftOf(path), { base, text, outcome } = draft, title = `Apply as revision ${base + 1}`;
        if (!outcome) return { title, problem: { title: 'The draft has no dry run yet' } };
        return { title, button: 'Apply', type: confirmationText(outcome), details: outcomeView(outcome), run: () => draft.apply(text, base, outcome) };
    },
    rollback : (number) => reversal('rollback', number, `Roll back to revision ${number}`, 'Roll back'),
    undo : (number) => reversal('undo', number, `Undo revision ${number}`, 'Undo'),
};

/**
 * The change is bound to the previewed revision, so that it cannot do more than was confirmed.
 * @param {string} route @param {string} number @param {string} title @param {string} button
 * @returns {Promise<Question>}
 */
async function reversal(route, number, title, button)
{
    const request = {revision : Number(number)};
    const {ok, body} = await act('POST', `/v1/policy/${route}?dry_run=true`, request, {'If-Match' : '*'});
    if (!ok)
        return {title, problem : body};
    return {
        title,
        button,
        type : confirmationText(body),
        details : [ outcomeView(body), h('p.quiet', 'This creates a new revision; the history is kept.') ],
        run : () => act('POST', `/v1/policy/${route}?previewed=${body.revision}${consentQuery(body)}`, request,
                        {'If-Match' : `"${body.revision}"`})
    };
}

/**
 * The detail often begins with the title.
 * @param {Refusal} problem
 */
function whyNot({ title = 'Refused', detail = '', effects, lines = effects }) {
    const rest = detail.toLowerCase().startsWith(title.toLowerCase()) ? detail.slice(title.length).replace(/^: /, '') : detail;
    return h('div', h('p', mark('bad', rest ? `${title}: ${rest}` : title)), lines && shortList(lines));
}

/** @param {string} title @param {Child} content */
const showResult = (title, content) => display(h('form', { method: 'dialog' }, h('h2', { id: 'ask-title' }, title), h('div', { role: 'alert' }, content),
    h('p.buttons', h('button', { value: 'no', autofocus: true }, 'Close'))));

/** @param {Element} form */
function display(form) {
    dialog.replaceChildren(form);
    if (!dialog.open) dialog.showModal();
    /** @type {HTMLElement | null} */ (form.querySelector('input, [autofocus]'))?.focus({ preventScroll: true });
    dialog.scrollTop = 0; // A long preview is read from its beginning.
}

/**
 * The dialog stays until it is done, and says why if it is refused.
 * @param {Question} question @param {() => void} done
 */
function show({ title, problem, says = [], details, fields, type, button, run, told }, done) {
    if (!run) return showResult(title, whyNot(problem ?? {}));
    const pattern = type?.replace(/[\\^$.*+?()[\]{}|/]/g, '\\$&'), why = h('div', { role: 'alert' });
    const yes = h(type === undefined ? 'button' : 'button.destructive', { value: 'yes' }, button), no = h('button', { value: 'no', formnovalidate: true, autofocus: true }, 'Cancel');
    const form = h('form', { method: 'dialog' },
        h('h2', { id: 'ask-title' }, title),
        says.some(Boolean) && h('ul', says.filter(Boolean).map((line) => h('li', line))),
        details,
        fields,
        type !== undefined && h('label', 'To confirm, type ', h('b', type),
            h('input', { required: true, pattern, title: type, autocomplete: 'off', autocapitalize: 'none', spellcheck: 'false' })),
        why,
        h('p.buttons', yes, no));
    const setBusy = (/** @type {boolean} */ busy) => {
        form.ariaBusy = busy ? 'true' : null;
        for (const control of [yes, no]) control.toggleAttribute('disabled', busy);
    };
    form.addEventListener('submit', async (event) => {
        if (/** @type {SubmitEvent} */ (event).submitter !== yes) return;
        event.preventDefault();
        setBusy(true);
        why.replaceChildren();
        const { ok, body, next } = await run(new FormData(/** @type {HTMLFormElement} */ (form)), (text) => why.replaceChildren(text)).finally(() => setBusy(false));
        const more = ok && !next && told?.(body);
        if (next) show(next, done);
        else if (more) showResult('Done', more);
        else if (ok) dialog.close();
        else why.replaceChildren(whyNot(body));
        if (!ok) why.scrollIntoView();
        done();
    });
    display(form);
}

/** @param {string} name @param {string} on @param {() => void} done */
export const ask = async (name, on, done) => show(await ACTS[name](on), done);
