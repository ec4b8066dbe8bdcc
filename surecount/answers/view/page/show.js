// Texts, numbers and tables of the page. Nothing that comes from records is ever markup.

const KEY_LENGTH = 100;
export const LOADING = "Loading …";
export const PARTIAL = "Partial: the aggregate was added, changed or removed during a window, which may lack records.";

export const find = (id) => document.getElementById(id);

const escaped = (character) => `\\u{${character.codePointAt(0).toString(16)}}`;

// Control characters and those that change the writing direction are shown, not interpreted.
export const visible = (text) => String(text).replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, escaped);

// Two keys never look the same. Quotes tell a text from null and from the empty text.
export function keyText(value) {
  if (value === "null" || value === "(empty)") return `"${value}"`;
  const text = String(value);
  // ü may be one character or two, and there are many kinds of blanks.
  const shown = visible(text).replace(/(?! )[\p{Zs}␣]/gu, escaped).replace(/^ +| +$| {2,}/g, (blanks) => "␣".repeat(blanks.length));
  const quoted = /^ | $/.test(text) ? `"${shown}"` : shown; // the underline of a link hides ␣
  return text === text.normalize() ? quoted : quoted.replace(/\p{M}/gu, escaped);
}

// Very long keys lose their middle. A checksum stands for it, since they may differ only there.
export function shortened(text) {
  const characters = [...text];
  if (characters.length <= KEY_LENGTH) return text;
  const checksum = characters.reduce((sum, character) => (sum * 131 + character.codePointAt(0)) % 60466169, 0);
  return `${characters.slice(0, 27).join("")}…[${checksum.toString(36)}]…${characters.slice(-12).join("")}`;
}

// The class of an element with a name. A name without blanks may be wider than the page.
export const nameClass = (text) => (/\S{25}/.test(text) ? "long-name" : "");

export const number = (value) => {
  const [whole, ...rest] = String(value ?? "").split(".");
  return [/^-?\d+$/.test(whole) ? whole.replace(/\B(?=(\d{3})+$)/g, ",") : whole, ...rest].join(".");
};
export const plural = (count, noun) => `${number(count)} ${noun}${Math.abs(count) === 1 ? "" : "s"}`;
export const signed = (value) => (Number(value) > 0 ? "+" : "") + number(value);
export const sentence = (text) => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
export const isPartial = (row) => Boolean(row.partial && !row.partial_measures);
export const marked = (row, time) => time + (isPartial(row) ? " (partial)" : "") + (row.open ? " (so far)" : "");
export const iso = (ms) => new Date(ms).toISOString();

export function element(name, properties = {}, ...children) {
  const made = Object.assign(document.createElement(name), properties);
  made.append(...children);
  return made;
}

// A cell with a button. `id` changes with what the button does.
export function link(textContent, onClick, id = textContent, title = "") {
  const button = element("button", { type: "button", className: "link", textContent, title });
  button.dataset.id = JSON.stringify(id);
  button.addEventListener("click", onClick);
  return { node: button, text: button.dataset.id + textContent };
}

// Replaces a table, unless it is the same. Focus and open details stay in rows that are still there.
// A head that begins with # is of numbers; a blank in front keeps a field's name from being read so.
// A cell is a text, or has a node, and a text that changes with it.
export function show(id, heads, rows, empty) {
  const container = find(id);
  const shape = JSON.stringify([heads, empty, rows.map((row) => [row.className, row.cells.map((cell) => cell?.text ?? cell)])]);
  if (container.dataset.shape === shape) return;
  container.dataset.shape = shape;
  if (!rows.length) return container.replaceChildren(element("p", { className: "note", textContent: empty }));
  const isNumber = (index) => heads[index].startsWith("#");
  const labels = heads.map((text) => visible(text.slice(/^[# ]/.test(text) ? 1 : 0)));
  const cell = (content, index) => {
    const made = element("td", { className: isNumber(index) ? "number" : "" },
      content?.node ?? (isNumber(index) ? number(content) : visible(content ?? "")));
    made.dataset.label = labels[index];
    return made;
  };
  const head = element("tr", {}, ...labels.map((textContent, index) =>
    element("th", { scope: "col", className: isNumber(index) ? "number" : "", textContent })));
  const body = rows.map((row) => element("tr", { className: row.className ?? "" }, ...row.cells.map(cell)));
  const focused = container.contains(document.activeElement) ? document.activeElement.dataset.id : undefined;
  const open = new Set([...container.querySelectorAll("details[open]")].map((one) => one.dataset.id));
  container.replaceChildren(element("table", {}, element("thead", {}, head), element("tbody", {}, ...body)));
  for (const one of container.querySelectorAll("[data-id]")) {
    if (one.tagName === "DETAILS") one.open = open.has(one.dataset.id);
    if (one.dataset.id === focused) one.focus();
  }
  fit(container);
  widths.observe(container);
}

// A table that is wider than its place becomes a block for each row, so that no number is cut off.
function fit(container) {
  container.classList.remove("stacked");
  container.classList.toggle("stacked", container.scrollWidth > container.clientWidth);
}

// Not at once: a change of size inside the observer is an error.
const widths = new ResizeObserver((entries) => requestAnimationFrame(() => entries.forEach(({ target }) => fit(target))));
