// The running totals of the present window: over all keys, and of the largest ones.
import { askRows } from "./api.js";
import { equip, following, note, sectionOf } from "./boxes.js";
import { localTime, shownZone } from "./clock.js";
import { daysOf, timeName } from "./covered.js";
import { offer } from "./downloads.js";
import { keysName } from "./key_names.js";
import { keyCells } from "./links.js";
import { COUNT, cellOf, marksIn, measuresOf } from "./measures.js";
import { chosenAggregate, key, keyHeads, measure, measureCells, measureHeads, withOpen, zone } from "./question.js";
import { element, find, iso, show } from "./show.js";

const KEYS = 5;
const WINDOWS = 100;
let shown = null;

async function read(isWanted) {
  const one = chosenAggregate();
  const windows = await askRows(`v1/${one.name}`, [...withOpen(one), ["group_by", "window"], ["order", "-start"], ["limit", WINDOWS]]);
  // A record from a clock that runs ahead opens the next window early.
  const open = windows.rows.filter((row) => row.open);
  const total = open.find((row) => Date.parse(row.start) <= Date.now()) ?? open.at(-1);
  const parameters = total && [...withOpen(one), ["from", total.start], ["to", iso(Date.parse(total.start) + 1)], ["order", `-${measure(one).id}`]];
  const keys = total && one.key.length ? await askRows(`v1/${one.name}`, [...parameters, ["limit", KEYS]]) : { rows: [] };
  if (!isWanted()) return null;
  const measures = total ? [COUNT, ...measuresOf(one)].filter(({ isMergeable }) => isMergeable || !one.key.length) : [];
  find("so-far-title").textContent = total && daysOf(one, total, "window") ? `${timeName(one, total)} so far` : "So far";
  find("so-far-total").replaceChildren(...measures.map((each) =>
    element("div", {}, element("dt", { textContent: each.text }), element("dd", {}, cellOf(total, each).node))));
  show("so-far", [...keyHeads(one.key), ...measureHeads(one)], keys.rows.map((row) => ({ cells: [...keyCells(one.key, row), ...measureCells(one, row)] })),
    windows.error ?? keys.error ?? (total ? "" : "No open window has records."));
  note("so-far",
    total && `Covers the open window from ${localTime(total.start)}, as of ${localTime(total.as_of)} (${shownZone()}).`,
    keys.next && `The table has the ${KEYS} largest ${keysName(one)}.`,
    marksIn(keys.rows, measuresOf(one)));
  offer("so-far", total ? { one, path: `v1/${one.name}/csv`, parameters, name: [one.name, timeName(one, total), "so far"] } : null);
  return windows.error ? windows : keys;
}

// It does not depend on the chosen days.
const subject = () => JSON.stringify([chosenAggregate().name, measure(chosenAggregate()).id, zone()]);
equip("so-far");
const follow = following("so-far", 3, read, subject);

export function showSoFar(obstacle) {
  sectionOf("so-far").hidden = key().length > 0 || !chosenAggregate().running_ms;
  if (sectionOf("so-far").hidden) return false;
  if (shown !== (obstacle || subject())) {
    shown = obstacle || subject();
    find("so-far-title").textContent = "So far";
    find("so-far-total").replaceChildren();
  }
  return follow(obstacle);
}
