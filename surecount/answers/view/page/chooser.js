// The form that chooses the aggregate, the bars and the days.
import { chosen, go } from "./address.js";
import { keyParameter } from "./api.js";
import { offer } from "./downloads.js";
import { aggregate, choosable, chosenAggregate, chosenFields, days, isSpanOf, key, measure, problem, showable, span, withOpen, zone } from "./question.js";
import { element, find } from "./show.js";

let lastChanged = null;

function fillOptions(id, options, value) {
  const shape = JSON.stringify(options);
  if (find(id).dataset.shape !== shape) find(id).replaceChildren(...options.map((option) => element("option", option)));
  find(id).dataset.shape = shape;
  find(id).value = value;
}

// Lets the form follow the address. A field that the user is writing in stays, unless the address has `moved`.
export function showChooser(hasMoved) {
  const one = aggregate();
  const aggregates = choosable().map(({ name, isFormer }) => ({ value: name, textContent: isFormer ? `${name} (former)` : name }));
  fillOptions("aggregate", aggregates, chosenAggregate().name);
  fillOptions("show", showable(one).map(({ id, text }) => ({ value: id, textContent: text })), measure().id);
  for (const option of find("each").options) option.disabled = !isSpanOf(one, option.value);
  find("each").value = span();
  find("zone").placeholder = chosenAggregate().zone;
  for (const [id, value] of [["zone", zone()], ["first", chosen("first")], ["last", chosen("last")]]) {
    const isBeingWritten = document.activeElement === find(id) && !hasMoved;
    if (!isBeingWritten && find(id).value !== value) find(id).value = value;
  }
  find("impossible").textContent = problem();
  // Each key and bar of the chosen days, or of all time.
  const areWindows = span() === "window" && one.key.length === chosenFields().length;
  const groups = areWindows ? [] : [...chosenFields(), span()].map((name) => ["group_by", name]);
  const parameters = [...key().map(keyParameter), ...withOpen(one), ...groups, ...days()];
  offer("question", problem() ? null : { one, parameters, name: [one.name, key()] });
}

function choose({ id, value }) {
  const changes = { [id]: value.trim(), records: null, ...(id === "aggregate" && { show: null, zone: null }) };
  // Each digit of a year changes the date, and Back should not go through them.
  const replaces = id === lastChanged && ["first", "last"].includes(id);
  lastChanged = id;
  go(changes, { replaces });
}

find("question").addEventListener("change", (event) => choose(event.target));
find("question").addEventListener("submit", (event) => event.preventDefault());
for (const id of ["first", "last"]) {
  // A date that goes from empty to impossible, or back, is no change for the browser.
  const check = () => (problem() === find("impossible").textContent ? null : go({}));
  find(id).addEventListener("keyup", check);
  find(id).addEventListener("blur", () => {
    lastChanged = null;
    check();
  });
}
addEventListener("popstate", () => {
  lastChanged = null;
  for (const id of ["first", "last"]) find(id).value = chosen(id);
});
find("zones").append(...["UTC", ...Intl.supportedValuesOf("timeZone")].map((value) => element("option", { value })));
