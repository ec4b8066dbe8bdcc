// All that the user has chosen is in the page's address, so that a link, Back and reload work.
import { leadTo } from "./place.js";

const listeners = [];
const parameters = () => new URLSearchParams(location.search);

// The text of a part of the address, or "".
export const chosen = (name) => parameters().get(name) ?? "";

// A key is a list of fields with their values. In the address, it is key.FIELD=VALUE, or key:null=FIELD.
export function keyIn(prefix) {
  return [...parameters()].flatMap(([name, value]) => {
    if (name === `${prefix}:null`) return [[value, null]];
    return name.startsWith(`${prefix}.`) ? [[name.slice(prefix.length + 1), value]] : [];
  });
}

// The address with some changes. A change is a text or a key; it replaces NAME and all NAME.PART.
export function addressWith(changes) {
  const isChanged = (name) => Object.keys(changes).some((one) => name === one || name.startsWith(`${one}.`) || name === `${one}:null`);
  const parts = [...parameters()].filter(([name]) => !isChanged(name));
  for (const [name, change] of Object.entries(changes)) {
    if (Array.isArray(change)) {
      parts.push(...change.map(([field, value]) => (value === null ? [`${name}:null`, field] : [`${name}.${field}`, value])));
    } else if (change) {
      parts.push([name, change]);
    }
  }
  return location.pathname + (parts.length ? `?${new URLSearchParams(parts)}` : "");
}

// Changes the address, and shows it. `focus` is the id of an element. With `replaces`, Back skips the address before.
export function go(changes, { focus = null, replaces = false } = {}) {
  const address = addressWith(changes);
  const isSame = address === location.pathname + location.search;
  history[replaces || isSame ? "replaceState" : "pushState"](null, "", address);
  for (const listener of listeners) listener();
  leadTo(focus);
}

export function onMove(listener) {
  listeners.push(listener);
  addEventListener("popstate", listener);
}
