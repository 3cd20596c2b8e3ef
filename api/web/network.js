// network.js - the overview's picture: sites in boxes beside the WAN, and an arrow across it for each faulty path.
// All rows are equally high, so the arrows are placed without measuring the page.
import { look, problemOf } from './data.js';
import { h, select } from './dom.js';
import { branchLink, listLink } from './links.js';
import { PATH_STATES, checkButton, pathCounts, pathsTable } from './paths.js';
import { SIGNS, STATES, count, many, stateMark } from './words.js';

/** @typedef {import('./types.js').Network} Network */
/** @typedef {{ node?: number, name?: string, view: Element }} Row Arrows end at the rows that have a node. */
/** @typedef {{ x: number, y: number }} Point */

const REM = 14, ROW = 2 * REM, GAP = REM; // in SVG units; style.css has the same sizes
const ARROW_MAX = 10, PATHS_SHOWN = 6, HEAD = 9, LARGE_NETWORK = 1000;

/** @type {Network | null} It stays until the picture for another label arrives, so that the menu keeps its focus. */
let previous = null;

/** @param {Network['branches'][0]} b @returns {Row} */
function siteRow({ node, identity, site, host_name: host, state }) {
    const name = site || identity, detail = site ? identity : host;
    return { node, name, view: h('li', { title: `${name} ${detail}` },
        h('span.name', stateMark(state, branchLink(identity, name)), ' ', h('span.quiet', detail)), h(state === 'healthy' ? 'span.quiet' : 'b', STATES[state])) };
}

/**
 * The share of each state. A worse state is a higher block, and even one site is visible.
 * @param {Record<string, number>} counts
 */
function shareBar(counts) {
    let x = 0;
    const blocks = Object.keys(STATES).map((state, rank) => {
        const width = counts[state] && Math.max(2, 100 * counts[state] / counts.total), height = [12, 9, 6, 1, 3][rank];
        x += width;
        return h(`rect.${state}`, { x: x - width, y: 12 - height, width, height });
    });
    return h('svg.share', { viewBox: `0 0 ${x} 12`, preserveAspectRatio: 'none', 'aria-hidden': 'true' }, blocks);
}

/** @param {Network} network @param {Network['areas'][0]} area @returns {Row[][]} Without a label, each site has its own box. */
function boxesOf({ label, branches }, { node, value, values, counts }) {
    const sites = branches.filter((b) => b.area === node).map(siteRow), isComplete = sites.length === counts.total;
    const name = values > 1 ? `${count(values)} other values` : value || (label ? `No ${label}` : 'All sites');
    const link = (/** @type {string} */ state, /** @type {import('./dom.js').Child} */ text) =>
        (values > 1 ? text : listLink({ label: label && `${label}=${value}`, state }, text));
    const title = { view: h('li.area', h('b.name', { title: name }, link('', name)), !isComplete && shareBar(counts), h('span.quiet', many(counts.total, 'site'))) };
    const summary = { node, name, view: h('li.states', Object.keys(STATES).map((state) => counts[state] > 0
        && stateMark(state, link(state, [count(counts[state]), h('span.skip', ` ${state} in ${name}`)])))) };
    if (label) return [[title, ...isComplete ? [] : [summary], ...sites]];
    return [...isComplete ? [] : [[title, summary]], ...sites.map((site) => [site])];
}

/**
 * Puts each box into the shortest column.
 * @param {Row[][]} boxes @param {number[]} edges Where each column meets the WAN.
 */
function layOut(boxes, edges) {
    const columns = edges.map((x) => ({ x, height: 0, view: h('div') }));
    /** @type {Record<number, Point & { name?: string }>} */
    const nodes = {};
    for (const rows of boxes) {
        const column = columns.reduce((a, b) => (b.height < a.height ? b : a)), padding = rows.length === 1 ? GAP : 0;
        for (const [i, { node, name }] of rows.entries())
            if (node !== undefined) nodes[node] = { name, x: column.x, y: column.height + padding + (i + 0.5) * ROW };
        column.view.append(h('ul.plain', rows.map((row) => row.view)));
        column.height += rows.length * ROW + 2 * padding + GAP;
    }
    return { nodes, columns: columns.map((c) => c.view), height: Math.max(...columns.map((c) => c.height)) - GAP };
}

/**
 * An arrow leaves a row above its middle and arrives below it, so that the two directions stay apart.
 * @param {Network['links'][0]} link @param {ReturnType<typeof layOut>['nodes']} nodes @param {number} width @param {Point[]} badges Those placed so far.
 */
function arrow({ from, to, broken, limited }, nodes, width, badges) {
    const a = nodes[from], b = nodes[to], inward = (/** @type {Point} */ p) => (p.x === 0 ? 1 : -1), state = broken > 0 ? 'broken' : 'limited';
    const start = a.y - ROW / 4, end = b.y + ROW / 4, reach = a.x === b.x ? Math.min(width, 3 * REM + 4 * Math.sqrt(Math.abs(end - start))) : width / 2;
    const xs = [a.x, a.x + inward(a) * reach, b.x + inward(b) * reach, b.x + inward(b) * HEAD], ys = [start, start, end, end];
    const along = (/** @type {number[]} */ [p, q, r, s], /** @type {number} */ t) => (1 - t) ** 3 * p + 3 * (1 - t) * t * ((1 - t) * q + t * r) + t ** 3 * s;
    const places = [0.4, 0.3, 0.6, 0.2, 0.7, 0.5].map((t) => ({ x: along(xs, t), y: along(ys, t) }));
    const badge = places.find((p) => badges.every((q) => Math.abs(p.x - q.x) > 3 * REM || Math.abs(p.y - q.y) > REM)) ?? places[0];
    badges.push(badge);
    return h(`g.${state}`, { role: 'img' },
        h('title', `From ${a.name} to ${b.name}: ${[broken && many(broken, 'broken path'), limited && many(limited, 'limited path')].filter(Boolean).join(', ')}`),
        h('path.curve', { d: `M${xs[0]} ${start}C${xs[1]} ${start} ${xs[2]} ${end} ${xs[3]} ${end}` }),
        h('path', { d: `M${b.x} ${end}l${inward(b) * (HEAD + 2)} -5v10z` }),
        h('text', badge, SIGNS[PATH_STATES[state].sign], broken + limited > 1 && count(broken + limited)));
}

/** @param {Network} network */
function picture(network) {
    const boxes = network.areas.flatMap((area) => boxesOf(network, area)), isNarrow = matchMedia('(max-width: 48rem)').matches;
    const width = (isNarrow ? 6 : 20) * REM, { nodes, columns, height } = layOut(boxes, isNarrow ? [0] : [0, width]);
    const sizeOf = (/** @type {Network['links'][0]} */ l) => l.broken + l.limited;
    const links = [...network.links].sort((a, b) => Number(a.site_fault) - Number(b.site_fault) || sizeOf(b) - sizeOf(a) || b.broken - a.broken);
    const omitted = links.slice(ARROW_MAX).reduce((n, l) => n + sizeOf(l), 0), badges = /** @type {Point[]} */ ([]);
    return h('figure',
        h('div.network', columns[0],
            h('svg.wan', { width: `${width / REM}rem`, height: `${height / REM}rem`, viewBox: `0 0 ${width} ${height}`, role: 'group', 'aria-label': 'Faulty paths' },
                h('path.backbone', { d: `M${width / 2} 0V${height}${Object.values(nodes).map(({ x, y }) => `M${x} ${y}H${width / 2}`).join('')}` }),
                links.slice(0, ARROW_MAX).map((link) => arrow(link, nodes, width, badges))),
            columns[1]),
        links.length > 0 && h('figcaption.quiet', `Arrows point from sender to receiver. Solid ${SIGNS.bad}: nothing arrives. Dashed ${SIGNS.warn}: only small packets arrive.`,
            omitted > 0 && ` ${many(omitted, 'more faulty path is', 'more faulty paths are')} not drawn.`));
}

/** @param {string | undefined} label Without one, the server chooses. @param {number} size The number of branches. */
export function networkView(label, size) {
    const path = `/v1/network${label === undefined ? '' : `?${new URLSearchParams({ label })}`}`, every = size > LARGE_NETWORK ? 15 : 5;
    /** @type {import('./types.js').PathList | null} */
    const faults = look(`/v1/paths?state=broken,limited&limit=${PATHS_SHOWN}`, every);
    /** @type {Network | null} */
    const network = previous = look(path, every) ?? previous, problem = problemOf(path), chosen = label ?? network?.label ?? '';
    const keys = [...new Set(['', ...network?.labels ?? [], chosen])].sort();
    return h('section',
        h('div.title', h('h2', 'Network'), h('p.buttons',
            keys.length > 1 && h('label', 'Group by ', select({ id: 'network-label' }, Object.fromEntries(keys.map((key) => [key, key || '(none)'])), chosen)),
            checkButton('Check path…', {}))),
        problem || !network?.areas.length ? h('p', problem?.detail ?? '…') : picture(network),
        faults && [pathCounts(faults.counts), faults.total > 0 && pathsTable(faults)]);
}
