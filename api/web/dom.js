// dom.js - elements and their renewal. A view is a function that returns elements; it keeps nothing.
// Text becomes text nodes only, so what members and users wrote can never be markup.

const SVG = new Set(['svg', 'g', 'rect', 'path', 'line', 'text', 'title']);

/** @typedef {string | number | boolean | null | undefined | Node} Leaf */
/** @typedef {Leaf | Leaf[] | (Leaf | Leaf[])[]} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined>} Attributes */

/** @param {unknown} value @returns {value is Attributes} */
const isAttributes = (value) => value?.constructor === Object;

/**
 * h('td.num', { title: 'x' }, 'text', element): an element; attributes may be absent. What is null or false is left out.
 * @param {string} what @param {...(Child | Attributes)} children
 */
export function h(what, ...children) {
    const attributes = isAttributes(children[0]) ? children.shift() : {}, [tag, ...classes] = what.split('.');
    const element = document.createElementNS(`http://www.w3.org/${SVG.has(tag) ? '2000/svg' : '1999/xhtml'}`, tag);
    if (classes.length) element.setAttribute('class', classes.join(' '));
    for (const [name, value] of Object.entries(attributes ?? {}))
        if (value != null && value !== false) element.setAttribute(name, value === true ? '' : String(value));
    for (const child of /** @type {Leaf[]} */ (children.flat(Infinity)))
        if (child != null && child !== false && child !== true)
            element.append(!(child instanceof Node) ? String(child) : child.parentNode ? child.cloneNode(true) : child); // Appending would move a node that is in use.
    return element;
}

/** @param {Attributes} attributes @param {Record<string, string>} options Labels by value. @param {string} chosen */
export const select = (attributes, options, chosen) => h('select', { ...attributes, value: chosen },
    Object.entries(options).map(([value, label]) => h('option', { value, selected: value === chosen }, label)));

/**
 * A table that scrolls sideways in a narrow window. Inside .cards, its rows wrap instead, and each cell is labelled with its heading.
 * @param {string} label @param {(string | Element)[]} headings @param {Element[]} rows
 */
export function table(label, headings, rows) {
    const cells = headings.map((heading) => (typeof heading === 'string' ? h('th', heading) : heading));
    for (const row of rows) [...row.children].forEach((cell, i) => cell.setAttribute('data-label', cells[i]?.textContent ?? ''));
    return h('div.scroll', { tabindex: 0, role: 'group', 'aria-label': label },
        h('table', h('thead', h('tr', cells)), h('tbody', rows)));
}

/** @param {Element} field */
const initialValue = (field) => (field instanceof HTMLTextAreaElement ? field.defaultValue : field.getAttribute('value'));

/**
 * Makes `old` say what `now` says and touches only what differs: focus, selection, scrolling and typed text stay.
 * @param {ChildNode} old @param {ChildNode} now
 */
export function morph(old, now) {
    if (old.nodeName !== now.nodeName) {
        old.replaceWith(now);
        return;
    }
    if (old instanceof Text && now instanceof Text) {
        if (old.data !== now.data) old.data = now.data;
        return;
    }
    if (!(old instanceof Element) || !(now instanceof Element)) return;
    const value = initialValue(now), field = /** @type {HTMLInputElement} */ (old);
    if (value !== null && value !== initialValue(old) && value !== field.value) field.value = value; // An edited field ignores its markup.
    if (old instanceof HTMLDetailsElement) now.toggleAttribute('open', old.open);
    for (const { name } of [...old.attributes]) if (!now.hasAttribute(name)) old.removeAttribute(name);
    for (const { name, value: text } of now.attributes) if (old.getAttribute(name) !== text) old.setAttribute(name, text);
    const was = [...old.childNodes], is = [...now.childNodes];
    is.forEach((child, i) => (was[i] ? morph(was[i], child) : old.append(child)));
    was.slice(is.length).forEach((child) => child.remove());
}
