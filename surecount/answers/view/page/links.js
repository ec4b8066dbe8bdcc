// Cells that lead to another address of the page.
import { addressWith, go } from "./address.js";
import { key } from "./question.js";
import { PARTIAL, element, isPartial, keyText, nameClass, shortened } from "./show.js";

// A link that can also be copied, or opened in another tab. `focus` is the id of the heading that it leads to.
export function linkTo(textContent, changes, focus, title = "") {
  const node = element("a", { href: addressWith(changes), textContent, title });
  node.dataset.id = JSON.stringify(changes);
  // Other parts of the address may have changed since.
  for (const type of ["pointerdown", "focus"]) node.addEventListener(type, () => { node.href = addressWith(changes); });
  node.addEventListener("click", (event) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    go(changes, { focus });
  });
  return { node, text: node.dataset.id + textContent };
}

export const valueText = (value) => keyText(value) || "(empty)";

// The changes of the address that show a key.
export const toKey = (someKey) => ({ key: someKey, search: null, records: null, "period.page": null });

// The value of a field, as a link that narrows the page to it.
export function valueLink(field, value, within = key()) {
  const text = valueText(value);
  const narrowed = [...within.filter(([other]) => other !== field), [field, value]];
  const cell = linkTo(shortened(text), toKey(narrowed), "key-title", shortened(text) === text ? "" : text);
  cell.node.className = nameClass(text);
  return cell;
}

// The cells of some key fields of a row.
export function keyCells(fields, row) {
  return fields.map((field, at) => {
    const { node, text } = valueLink(field, row.key[field]);
    if (at || !isPartial(row)) return { node, text };
    const mark = element("span", { className: "warn", title: PARTIAL, textContent: " (partial)" });
    return { node: element("span", {}, node, mark), text: `${text} partial` };
  });
}
