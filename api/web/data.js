// data.js - what the API says. A view looks at paths; whatever is looked at is asked for again as long as somebody looks.
import { needsToken } from './access.js';

/** @typedef {import('./types.js').Problem} Problem */
/** @typedef {{ value: any, tag: string, problem: ?Problem, every: number, asked: number, looked: number, turn: number, busy: boolean }} Answer */

const REFUSED_MS = 300e3; // a role does not change while one looks, and each attempt is logged
const FORGET_MS = 60e3, TOKEN = 'quorate-token';
// A request fails when it stalls. fetch() does not report upload progress, so a body is allowed the time that a slow link needs.
const STALL_MS = 10e3, SLOW_LINK_BYTES_PER_MS = 1;
/** @type {Map<string, Answer>} */
const answers = new Map();
let turn = 0; // of asking: what nobody has looked at since the last one is not asked for
/** What holds for the whole page: when this server answered last, and whether it wants a token. */
export const link = { answered: Date.now(), wantsToken: needsToken && !sessionStorage.getItem(TOKEN), refused: '', ahead: 0 };
/** The roles that may change something; the audit alone, or a look, takes less. */
export const OPERATORS = ['operator', 'crypto-officer'];
const LOST_MS = 5e3, HIDDEN_MS = 60e3; // browsers let a tab behind others ask once a minute
/** It did not answer for a while: nothing that is shown is of now. */
export const isLost = () => !link.wantsToken && Date.now() - link.answered >= LOST_MS + (document.hidden ? HIDDEN_MS : 0);
/** The cluster's time, whatever this machine's clock says. */
export const clusterNow = () => Date.now() + link.ahead;

/** @param {string} path @param {RequestInit} [options] */
async function ask(path, options = {}) {
    const headers = new Headers(options.headers), token = sessionStorage.getItem(TOKEN);
    if (token) headers.set('Authorization', `Bearer ${token}`);
    const stop = new AbortController();
    let timer = setTimeout(() => stop.abort(), STALL_MS + String(options.body ?? '').length / SLOW_LINK_BYTES_PER_MS);
    const response = await fetch(path, { ...options, headers, cache: 'no-store', credentials: 'omit', signal: stop.signal });
    if (response.status !== 200 || !response.body) return response;
    const watch = new TransformStream({
        transform(chunk, next) {
            clearTimeout(timer);
            timer = setTimeout(() => stop.abort(), STALL_MS);
            next.enqueue(chunk);
        },
    });
    return new Response(response.body.pipeThrough(watch), response);
}

/**
 * The newest answer under that path, or null. It is renewed each `every` seconds while views look at it.
 * @param {string} path @param {number} [every] @returns {any}
 */
export function look(path, every = 5) {
    const answer = answers.get(path) ?? { value: null, tag: '', problem: null, every, asked: 0, looked: 0, turn, busy: false };
    answer.every = every;
    answer.looked = Date.now();
    answer.turn = turn;
    answers.set(path, answer);
    return answer.value;
}

/**
 * Why there is no newer one.
 * @param {string} path
 */
export const problemOf = (path) => answers.get(path)?.problem ?? null;

/** @type {import('./types.js').LogEvent[]} */
let events = [];
const EVENTS = 512, EVENTS_KEPT = 2500; // in one response; in this page
/** @param {import('./types.js').LogEvent} e */
export const isProblemEvent = (e) => e.name === 'HEALTH_PROBLEM' || e.name === 'HEALTH_CLEARED';

/**
 * This key server's latest events, and its older ones about problems, oldest first; null: not known yet. Each request continues after the newest.
 * @param {number} every
 */
export function lookEvents(every) {
    const path = () => `/v1/events?${new URLSearchParams({ limit: String(EVENTS), after: String(events.at(-1)?.seq ?? 0) })}`, asked = path();
    const found = look(asked, every), answer = answers.get(asked), last = events.at(-1)?.seq ?? 0;
    const more = (found?.events ?? []).filter((/** @type {import('./types.js').LogEvent} */ e) => e.seq > last);
    if (answer && more.length) { // the next question is about what comes behind them, when its time has come
        events = [...events, ...more].filter((e, i, all) => i >= all.length - EVENTS || isProblemEvent(e)).slice(-EVENTS_KEPT);
        if (more.length === EVENTS) answer.asked = 0; // The server's buffer is larger than one response.
        answer.value = { events: [] };
        answers.delete(asked);
        answers.set(path(), answer);
    }
    return { events: events.length || found ? events : null, problem: answer?.problem ?? null };
}

/** @param {string} refused why the last one is not taken */
function wantToken(refused) {
    link.wantsToken = true;
    link.refused = refused;
    sessionStorage.removeItem(TOKEN);
}

/** @param {string} path @param {Answer} answer */
async function renew(path, answer) {
    answer.busy = true;
    answer.asked = Date.now();
    try {
        const token = sessionStorage.getItem(TOKEN);
        const response = await ask(path, answer.tag ? { headers: { 'If-None-Match': answer.tag } } : {});
        const isJson = response.status !== 304 && response.headers.get('Content-Type')?.includes('json');
        const body = isJson ? await response.json() : await response.text();
        if (token !== sessionStorage.getItem(TOKEN)) return false; // The user has changed since the request was sent.
        link.answered = Date.now();
        if (response.status === 304) return false;
        if (response.status === 401) { // what anyone may ask for says nothing of the token
            wantToken(token ? body.detail : '');
            return true;
        }
        answer.tag = response.headers.get('ETag') ?? '';
        if (response.ok) answer.value = body;
        answer.problem = response.ok ? null : body;
        if (response.ok && typeof body.now === 'string') link.ahead = Date.parse(body.now) - Date.now();
        return true;
    } catch {
        return false; // `link.answered` tells it
    } finally {
        answer.busy = false;
    }
}

/**
 * Asks for what is due. Of one path there is one question at a time, whatever its query: of what somebody types, the last counts.
 * @param {() => void} changed runs when something new is there
 */
export function renewAll(changed) {
    const now = Date.now();
    if (link.wantsToken) return; // each question without one is an attempt that the key server counts
    const bare = (/** @type {string} */ path) => path.split('?')[0], busy = new Set([...answers].filter(([, { busy: is }]) => is).map(([path]) => bare(path)));
    for (const [path, answer] of answers) {
        if (now - answer.looked > FORGET_MS) answers.delete(path);
        else if (!busy.has(bare(path)) && answer.turn === turn && now - answer.asked >= (answer.problem?.status === 403 ? REFUSED_MS : answer.every * 1000 - 100))
            renew(path, answer).then((is) => is && changed());
    }
    turn++;
}

/**
 * Sends one request, and leaves the cached answers as they are. A body that is a string is sent as written.
 * @param {string} method @param {string} path @param {unknown} [body] @param {Record<string, string>} [more] @returns {Promise<{ ok: boolean, body: any, tag?: string }>}
 */
export async function send(method, path, body, more = {}) {
    const headers = body === undefined ? more : { 'Content-Type': 'application/json', ...more };
    try {
        const response = await ask(path, { method, headers, body: body === undefined || typeof body === 'string' ? body : JSON.stringify(body) });
        return { ok: response.ok, body: await response.json(), tag: response.headers.get('ETag') ?? undefined };
    } catch {
        return { ok: false, body: { title: 'The key server did not respond', detail: 'The change may still have been applied. Check on another key server before you retry' } };
    }
}

/**
 * Sends a change, after which all answers are renewed.
 * @type {typeof send}
 */
export async function act(...request) {
    const reply = await send(...request);
    for (const answer of answers.values()) answer.asked = 0;
    return reply;
}

/**
 * One question proves a token, so that a slip counts as one wrong token.
 * @param {string} token
 */
export async function signIn(token) {
    sessionStorage.setItem(TOKEN, token);
    const { ok, body } = await act('GET', '/v1/user');
    if (!ok) return wantToken(body.detail);
    link.wantsToken = false;
    link.refused = '';
    link.answered = Date.now();
}

/** Reloading also discards the responses and drafts of this user. */
export function signOut() {
    sessionStorage.removeItem(TOKEN);
    location.reload();
}

/** @param {string} identity */
export const branchPath = (identity) => `/v1/branches/${encodeURIComponent(identity)}`;

export const redraw = () => dispatchEvent(new Event('redraw'));
