// The largest keys of the chosen time.
import { chosen } from "./address.js";
import { askRows } from "./api.js";
import { equip, following, note, sectionOf } from "./boxes.js";
import { localTime, shownZone } from "./clock.js";
import { coverage, rowName } from "./covered.js";
import { offer } from "./downloads.js";
import { topTitle } from "./key_names.js";
import { keyCells } from "./links.js";
import { marksIn, measuresOf } from "./measures.js";
import { aggregate, key, keyHeads, measure, measureCells, measureHeads, range, sourceOf, state, withOpen } from "./question.js";
import { find, iso, show } from "./show.js";

const KEYS = 10;
let readVersion = null;

async function read(isWanted) {
  const [one, { version }] = [aggregate(), state.asOf];
  // Only single windows have a distinct count to sort by.
  const isByWindow = !measure().isMergeable;
  const groups = isByWindow ? [] : one.key.map((field) => ["group_by", field]);
  const parameters = [...groups, ...withOpen(one), ["order", `-${measure().id}`], ...range()];
  const answer = await askRows(`v1/${one.name}`, [...parameters, ["limit", KEYS]]);
  if (!isWanted()) return null;
  const { rows, covers, error } = answer;
  const heads = [...keyHeads(one.key), ...(isByWindow ? [`window (${shownZone()})`] : []), ...measureHeads(one)];
  const cells = (row) => [...keyCells(one.key, row), ...(isByWindow ? [rowName(one, row)] : []), ...measureCells(one, row)];
  show("top", heads, rows.map((row) => ({ cells: cells(row) })), error ?? "No windows");
  note("top", ...(error ? [] : [coverage(one, covers), rows.some((row) => row.open) && "It includes open windows.", sourceOf(one), marksIn(rows, measuresOf(one))]));
  offer("top", rows.length ? { one, parameters, name: [one.name, "totals", chosen("first"), chosen("last")] } : null);
  find("top-age").textContent = `As of ${localTime(iso(Date.now()))} ${shownZone()}.`;
  readVersion = version;
  return answer;
}

equip("top", "Download all as CSV");
const follow = following("top", 20, read);

// This reads each key of the time, which may take long. So the table says when it is older than the others.
export async function showTop(obstacle) {
  sectionOf("top").hidden = key().length > 0 || !aggregate().key.length;
  if (sectionOf("top").hidden) return;
  find("top-title").textContent = topTitle(aggregate());
  const isNew = await follow(obstacle);
  find("top-age").hidden = isNew || Boolean(obstacle) || readVersion === state.asOf.version;
}
