// The search for a customer, or for the value of any other key field.
import { chosen, go } from "./address.js";
import { askRows, paced } from "./api.js";
import { showAge } from "./boxes.js";
import { fieldName, keyName } from "./key_names.js";
import { toKey, valueLink } from "./links.js";
import { state } from "./question.js";
import { element, find, visible } from "./show.js";

const PAUSE_MS = 200;
const MOST_FOUND = 10;
const LONGEST_TEXT = 200;
// `turn` counts the times that the user has asked.
const known = { text: "", answer: null, timer: null, turn: 0 };
const pace = paced(3);

const fields = () => [...new Set(state.aggregates.flatMap((one) => one.key))];
const anyField = () => keyName({ key: fields() }, "disjunction");

export const searchKeys = (text) => askRows("v1/keys.json", [["text", [...text].slice(0, LONGEST_TEXT).join("")]]);

// The items of a list of suggestions.
export const suggestions = (keys) => keys.map(({ field, value }) =>
  element("li", {}, valueLink(field, value, []).node, element("span", { className: "note", textContent: ` ${fieldName(field)}` })));

// Replaces the items of a list, unless they are the same, so that a link keeps its focus.
export function showItems(id, items) {
  const shapeOf = (all) => all.map((item) => item.textContent + item.querySelector("a").dataset.id).join();
  if (shapeOf(items) !== shapeOf([...find(id).children])) find(id).replaceChildren(...items);
}

function fill(text, { keys = [], error }) {
  const isMiss = !error && keys.every(({ match }) => match === "similar");
  const miss = `The view knows no ${anyField()} with “${visible(text)}” in its name. ${keys.length ? "Did you mean:" : "Check the spelling, or try a shorter part."}`;
  const hit = keys.length < MOST_FOUND ? "Found:" : `The first ${MOST_FOUND} that were found:`;
  const status = error ?? (isMiss ? miss : hit);
  if (find("search-status").textContent !== status) find("search-status").textContent = status; // it is read aloud
  find("search-status").className = error ? "fail" : isMiss ? "warn" : "note";
  // A statement may have a name that the view has deleted.
  const anyway = () => element("li", {}, `Look for the exact ${fieldName(fields()[0])} `, valueLink(fields()[0], text, []).node, " in closed periods");
  showItems("found", [...suggestions(keys), ...(isMiss && !keys.length ? [anyway()] : [])]);
}

export async function showSearch(hasMoved) {
  const text = chosen("search");
  find("search").hidden = !fields().length;
  find("search-label").textContent = `Find a ${anyField()}`;
  if (hasMoved && find("text").value.trim() !== text && !known.timer) find("text").value = text;
  if (text !== known.text) {
    find("search-status").textContent = text && "Searching …";
    find("found").replaceChildren();
  }
  known.text = text;
  // New names come at any time, so the search goes on while its text is there.
  await pace(`${known.turn} ${text}`, async (isWanted) => {
    known.answer = text ? searchKeys(text) : null;
    const answer = await known.answer;
    if (answer && isWanted()) fill(text, answer);
    return answer;
  });
  showAge("search", pace);
}

function search() {
  clearTimeout(known.timer);
  known.timer = null;
  known.turn += 1;
  go({ search: find("text").value.trim() }, { replaces: true });
}

find("text").addEventListener("input", () => {
  clearTimeout(known.timer);
  known.timer = setTimeout(search, PAUSE_MS);
});
// Enter opens a name if there is no doubt which one is meant.
find("search").addEventListener("submit", async (event) => {
  event.preventDefault();
  search();
  const { text, answer } = known;
  const hits = ((await answer)?.keys ?? []).filter(({ match }) => match !== "similar");
  const equal = hits.filter(({ match }) => match === "equal");
  const meant = equal.length ? equal : hits;
  if (text === chosen("search") && meant.length === 1) go(toKey([[meant[0].field, meant[0].value]]), { focus: "key-title" });
});
