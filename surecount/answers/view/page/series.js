// The box with the bars.
import { chosen, go } from "./address.js";
import { askRows, keyParameter } from "./api.js";
import { equip, following, note } from "./boxes.js";
import { draw } from "./chart.js";
import { shownZone } from "./clock.js";
import { coverage, rowName, timeName } from "./covered.js";
import { offer } from "./downloads.js";
import { COUNT, cellOf, marksIn } from "./measures.js";
import { aggregate, days, key, measure, question, range, sourceOf, span, spanMs, withOpen } from "./question.js";
import { boundsOf, canExplain, toRecords, windowCell } from "./records.js";
import { PARTIAL, find, isPartial, number, show, signed } from "./show.js";

const MOST_POINTS = 2000;
let drawn = null;

async function read(isWanted) {
  const [one, each, shown] = [aggregate(), span(), measure()];
  const asked = [...key().map(keyParameter), ...withOpen(one), ["group_by", each]];
  const answer = await askRows(`v1/${one.name}`, [...asked, ...await range(), ["limit", MOST_POINTS]]);
  if (!isWanted()) return null;
  const { rows, covers, next, error } = answer;
  const areWindows = each === "window";
  const nameOf = (row) => rowName(one, row, each, covers);
  const listRecords = (row) => go(toRecords(one, key(), boundsOf(one, row)), { focus: "records-title" });
  find("bars").setAttribute("aria-label", `Bars: ${shown.text} of ${one.name} for each ${each}. The table below has the numbers.`);
  draw(rows, {
    measure: shown, spanMs: spanMs(), withLate: shown === COUNT && rows.some((row) => row.late), nameOf,
    tickOf: (row) => timeName(one, row, each, covers, "short").replace(/ (to .*|\d\d:\d\d)$/, ""),
    onClick: areWindows && canExplain(one) ? listRecords : null,
  });
  drawn = question();
  find("bars").ariaBusy = "false";
  // Unless a first day is chosen, nothing is said of the time before the first bar.
  const from = rows.length && !chosen("first") && !(rows[0].start < covers.from) ? rows[0].start : covers.from;
  note("series", ...(error ? [error] : [
    coverage(one, { ...covers, from }), sourceOf(one),
    rows.some((row) => row.open) && "A pale bar is still open.",
    !rows.length && "It has no windows.",
    next && `Only the first ${number(MOST_POINTS)} bars are shown: choose fewer days or longer bars.`,
    rows.some(isPartial) && `${PARTIAL} The table marks these bars.`,
    marksIn(rows, [shown]),
  ]));
  find("series-note").classList.toggle("fail", Boolean(error || next));
  const timeCell = (row) => (areWindows ? windowCell(one, key(), row) : nameOf(row));
  show("series", [`${each} (${shownZone()})`, `#${shown.text}`, "#records changed since the result"],
    rows.toReversed().map((row) => ({ cells: [timeCell(row), cellOf(row, shown), signed(row.late)] })), "No windows");
  offer("series", rows.length ? { one, parameters: [...asked, ...days()], name: [one.name, key(), each] } : null);
  return answer;
}

equip("series");
const follow = following("series", 0, read);

export function showSeries(obstacle) {
  const reading = follow(obstacle);
  if (obstacle || drawn !== question()) {
    drawn = null;
    find("bars").ariaBusy = "true";
    note("series", find("series").textContent); // the table, which says why, may be folded
    find("series-note").classList.remove("fail");
  }
  return reading;
}
