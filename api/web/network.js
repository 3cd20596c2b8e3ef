// network.js - the overview's picture: sites in boxes beside the WAN, and an arrow across it for each faulty path.
// All rows are equally high, so the arrows are placed without measuring the page.
import { look, problemOf } from './data.js';
import { h, select } from './dom.js';
import { branchLink, listLink } from './links.js';
import { checkButton } from './paths.js';
import { STATES, branchState, branchCount, count, many, mark, stateMark } from './words.js';

/** @typedef {import('./types.js').Network} Network */
/** @typedef {{ node?: number, name?: string, view: Element }} Row Arrows end at the rows that have a node. */
/** @typedef {Network['links'][0]} Link */

const REM = 14, ROW = 2 * REM, GAP = REM; // in SVG units; style.css has the same sizes
const WIDE = { width: 20 * REM, edges: [0, 20 * REM], arrows: 10 }, NARROW = { width: 6 * REM, edges: [0], arrows: 5 };
const BEND = 9, LARGE_NETWORK = 1000;

/** @type {Network | null} It stays until the picture for another label arrives, so that the menu keeps its focus. */
let previous = null;

/** @param {Network['branches'][0]} b @returns {Row} */
function siteRow({ node, identity, site, host_name: host, state, faulty_paths: faults }) {
    const name = site || identity, detail = site ? identity : host, [sign, text] = branchState(state, faults);
    return { node, name, view: h('li', { title: `${name} ${detail}` },
        h('span.name', mark(sign, branchLink(identity, name)), ' ', h('span.quiet', detail)), h(sign === 'good' ? 'span.quiet' : 'b', text)) };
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
function boxesOf({ label, branches, links }, { node, value, values, counts }) {
    const named = branches.filter((b) => b.area === node), isComplete = named.length === counts.total;
    const sites = named.filter((b) => isComplete || links.some((l) => l.from === b.node || l.to === b.node)).map(siteRow); // The problem list names the others.
    const name = values > 1 ? `${count(values)} other values` : value || (label ? `No ${label}` : 'All branches');
    const link = (/** @type {string} */ state, /** @type {import('./dom.js').Child} */ text) =>
        (values > 1 ? text : listLink({ label: label && `${label}=${value}`, state }, text));
    const title = { view: h('li.area', h('b.name', { title: name }, link('', name)), !isComplete && shareBar(counts), h('span.quiet', branchCount(counts.total))) };
    const states = Object.keys(STATES).filter((state) => counts[state] > 0), word = states.length > 2 ? 'span.skip' : 'span'; // Screen readers always get it.
    const summary = { node, name, view: h('li.states', states.map((state) => stateMark(state, link(state, [count(counts[state]), h(word, ` ${state}`)])))) };
    if (label) return [[title, ...isComplete ? [] : [summary], ...sites]];
    return [...isComplete ? [] : [[title, summary]], ...sites.map((site) => [site])];
}

/**
 * Puts each box into the shortest column.
 * @param {Row[][]} boxes @param {number[]} edges Where each column meets the WAN.
 */
function layOut(boxes, edges) {
    const columns = edges.map((x) => ({ x, height: 0, view: h('div') }));
    /** @type {Record<number, { x: number, y: number, name?: string }>} */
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
 * An arrow leaves a row above its middle and arrives below it. The offset differs between the columns, whose rows can face each other.
 * @param {Link} link @param {ReturnType<typeof layOut>['nodes']} nodes @param {number} lane The x of its vertical part, which no other arrow shares.
 */
function arrow({ from, to, broken, limited }, nodes, lane) {
    const a = nodes[from], b = nodes[to], start = a.y - (a.x === 0 ? 5 : 8), end = b.y + (b.x === 0 ? 5 : 8);
    const leaving = Math.sign(lane - a.x) * BEND, arriving = Math.sign(b.x - lane) * BEND, turn = Math.max(-BEND, Math.min(BEND, (end - start) / 2));
    const middle = (start + end) / 2;
    return h(broken > 0 ? 'g.broken' : 'g.limited', { role: 'img' },
        h('title', `From ${a.name} to ${b.name}: ${[broken && many(broken, 'broken path'), limited && many(limited, 'limited path')].filter(Boolean).join(', ')}`),
        h('path.curve', { d: `M${a.x} ${start}H${lane - leaving}q${leaving} 0 ${leaving} ${turn}V${end - turn}q0 ${turn} ${arriving} ${turn}H${b.x - arriving}` }),
        h('path', { d: `M${b.x} ${end}l${-arriving} -5v10z` }),
        broken + limited > 1 && h('text', { x: lane, y: middle, transform: broken + limited > 99 && `rotate(-90 ${lane} ${middle})` }, count(broken + limited)));
}

/** @param {Network} network */
function picture(network) {
    const { width, edges, arrows } = matchMedia('(max-width: 48rem)').matches ? NARROW : WIDE;
    const { nodes, columns, height } = layOut(network.areas.flatMap((area) => boxesOf(network, area)), edges);
    const sizeOf = (/** @type {Link} */ l) => l.broken + l.limited;
    const links = [...network.links].sort((a, b) => Number(a.site_fault) - Number(b.site_fault) || sizeOf(b) - sizeOf(a) || b.broken - a.broken);
    const omitted = links.splice(arrows).reduce((n, l) => n + sizeOf(l), 0);
    // Short arrows stay close to their column, so that few arrows cross.
    const position = (/** @type {Link} */ { from, to }) => (nodes[from].x + nodes[to].x - width) / (1 + Math.abs(nodes[from].y - nodes[to].y));
    links.sort((a, b) => position(a) - position(b));
    return h('figure',
        h('div.network', columns[0],
            h('svg.wan', { width: `${width / REM}rem`, height: `${height / REM}rem`, viewBox: `0 0 ${width} ${height}`, role: 'group', 'aria-label': 'Faulty paths' },
                links.map((link, i) => arrow(link, nodes, BEND + width * (i + 1) / (links.length + 1))),
                links.length === 0 && h('path.backbone', { d: `M${width / 2} 0V${height}${Object.values(nodes).map(({ x, y }) => `M${x} ${y}H${width / 2}`).join('')}` })),
            columns[1]),
        links.length > 0 && h('figcaption.quiet', 'Arrows point from sender to receiver. Solid: nothing arrives. Dashed: only small packets arrive.',
            links.some((l) => sizeOf(l) > 1) && ' A number counts the faulty paths.',
            omitted > 0 && ` ${many(omitted, 'more faulty path is', 'more faulty paths are')} not drawn.`));
}

/** @param {string | undefined} label Without one, the server chooses. @param {number} size The number of branches. */
export function networkView(label, size) {
    const path = `/v1/network${label === undefined ? '' : `?${new URLSearchParams({ label })}`}`, every = size > LARGE_NETWORK ? 15 : 5;
    /** @type {Network | null} */
    const network = previous = look(path, every) ?? previous, problem = problemOf(path), chosen = label ?? network?.label ?? '';
    const keys = [...new Set(['', ...network?.labels ?? [], chosen])].sort();
    return h('section',
        h('div.title', h('h2', 'Network'), h('p.buttons',
            keys.length > 1 && h('label', 'Group by ', select({ id: 'network-label' }, Object.fromEntries(keys.map((key) => [key, key || '(none)'])), chosen)),
            checkButton('Check path…', {}))),
        problem || !network?.areas.length ? h('p', problem?.detail ?? '…') : picture(network));
}
