"use strict";
// Elements and numbers. Strings only ever become text nodes, so a client's key can't become markup.

function filled(node, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    // The content security policy forbids the attribute `style`, but not these properties.
    if (name === "tint") node.style.setProperty("--tint", `var(--${value})`);
    else if (name === "share") node.style.width = `${value * 100}%`;
    else node.setAttribute(name, value);
  }
  node.append(...children);
  return node;
}

const element = (tag, attributes, ...children) => filled(document.createElement(tag), attributes, children);
const shape = (tag, attributes, ...children) => filled(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
const small = (...children) => element("small", {}, ...children);
const dot = (tint, ...children) => element("span", { class: "dot", tint }, ...children);

// Gives a node these children, but keeps those that it has wherever they fit. A replaced element would lose the focus, a
// selection, and a click that has begun on it.
function reconcile(node, children) {
  const present = [...node.childNodes];
  present.slice(children.length).forEach(surplus => surplus.remove());
  children.forEach((next, index) => {
    const old = present[index];
    if (!old) node.append(next);
    else if (old.nodeName !== next.nodeName) old.replaceWith(next);
    else if (!old.isEqualNode(next)) assimilate(old, next);
  });
}

function assimilate(old, next) {
  if (old instanceof Text) {
    old.data = next.data;
    return;
  }
  for (const name of old.getAttributeNames().filter(name => !next.hasAttribute(name))) old.removeAttribute(name);
  for (const { name, value } of next.attributes) {
    if (name === "style") old.style.cssText = value;
    else old.setAttribute(name, value);
  }
  reconcile(old, [...next.childNodes]);
}

function scaled(number, step, units) {
  if (number == null) return "–";
  let unit = 0;
  for (; number >= step - 0.5 && unit < units.length - 1; unit++) number /= step;
  return Number(number.toFixed(number < 10 ? 2 : number < 100 ? 1 : 0)) + units[unit];
}

const count = number => scaled(number, 1000, ["", "k", "M", "G", "T"]);
const bytes = number => scaled(number, 1024, [" B", " KiB", " MiB", " GiB", " TiB"]);
const micros = number => scaled(number, 1000, [" µs", " ms", " s"]);
const percent = share => (Number.isFinite(share) ? `${Math.round(share * 100)} %` : "–");

function span(seconds) {
  const [length, unit] = [[86400, "days"], [3600, "h"], [60, "min"]].find(([length]) => seconds >= 2 * length) ?? [1, "s"];
  return `${Math.max(0, Math.floor(seconds / length))} ${unit}`;
}
