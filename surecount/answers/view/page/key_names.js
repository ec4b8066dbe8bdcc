// What the page calls an aggregate's keys: by its own fields, as in "Top customers".
import { keyText, shortened, visible } from "./show.js";

// The field payload.after.customer_id is a "customer id".
export const fieldName = (field) => visible(field.split(".").at(-1).replaceAll("_", " ").trim() || field);
const isNoun = (one) => one.key.length === 1 && /^[A-Za-z ]*[a-z]$/.test(fieldName(one.key[0]));

function inPlural(noun) {
  if (/[^aeiou]y$/.test(noun)) return `${noun.slice(0, -1)}ies`;
  if (/(ss|us|x|ch|sh)$/.test(noun)) return `${noun}es`;
  return noun.endsWith("s") ? noun : `${noun}s`;
}

// "customer", or "customer and model".
export const keyName = (one, type = "conjunction") => new Intl.ListFormat("en", { type }).format(one.key.map(fieldName)) || "key";
export const keysName = (one) => (isNoun(one) ? inPlural(keyName(one)) : "keys");
// "customer acme, model small".
export const keyTitle = (key) => key.map(([field, value]) => `${fieldName(field)} ${shortened(keyText(value)) || "(empty)"}`).join(", ");
export const topTitle = (one) => (isNoun(one) ? `Top ${keysName(one)}` : `Top by ${keyName(one)}`);
