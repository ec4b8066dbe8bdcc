// The largest keys of the chosen time.
import { askRows } from "./api.js";
import { equip, following, note, sectionOf } from "./boxes.js";
import { shownZone } from "./clock.js";
import { coverage, rowName } from "./covered.js";
import { offer } from "./downloads.js";
import { topTitle } from "./key_names.js";
import { keyCells } from "./links.js";
import { COUNT, marksIn, measuresOf } from "./measures.js";
import { aggregate, chosenAggregate, chosenFields, key, keyHeads, measure, measureCells, measureHeads, range, sourceOf, withOpen } from "./question.js";
import { find, show } from "./show.js";

const KEYS = 10;

async function read(isWanted) {
  const [one, fields] = [aggregate(), chosenFields()];
  // Only single windows have a distinct count to sort by, and only by the whole key of their aggregate.
  const isByWindow = !measure().isMergeable && one.key.length === fields.length;
  const sorted = measure().isMergeable || isByWindow ? measure() : COUNT;
  const groups = isByWindow ? [] : fields.map((field) => ["group_by", field]);
  const parameters = [...groups, ...withOpen(one), ["order", `-${sorted.id}`], ...await range()];
  const answer = await askRows(`v1/${one.name}`, [...parameters, ["limit", KEYS]]);
  if (!isWanted()) return null;
  const { rows, covers, error } = answer;
  const heads = [...keyHeads(fields), ...(isByWindow ? [`window (${shownZone()})`] : []), ...measureHeads(one)];
  const cells = (row) => [...keyCells(fields, row), ...(isByWindow ? [rowName(one, row)] : []), ...measureCells(one, row)];
  show("top", heads, rows.map((row) => ({ cells: cells(row) })), error ?? "No windows");
  note("top", ...(error ? [] : [
    coverage(one, covers), rows.some((row) => row.open) && "It includes open windows.", sourceOf(one),
    sorted.id !== measure().id && "The order is that of the records.", marksIn(rows, measuresOf(one)),
  ]));
  offer("top", rows.length ? { one, parameters, name: [one.name, "totals"] } : null);
  return answer;
}

equip("top");
// This reads each key of the time, which may take long.
const follow = following("top", 20, read);

export function showTop(obstacle) {
  sectionOf("top").hidden = key().length > 0 || !chosenFields().length;
  if (sectionOf("top").hidden) return false;
  find("top-title").textContent = topTitle(chosenAggregate());
  return follow(obstacle);
}
