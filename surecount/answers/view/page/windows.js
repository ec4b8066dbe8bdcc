// The single windows of the chosen key, with their corrections and adjustments.
import { chosen } from "./address.js";
import { askNewest, askRows, keyParameter } from "./api.js";
import { equip, following, note, sayInBox, sectionOf } from "./boxes.js";
import { duration, shownZone } from "./clock.js";
import { coverage, rowName } from "./covered.js";
import { offer } from "./downloads.js";
import { keyCells } from "./links.js";
import { marksIn, measuresOf } from "./measures.js";
import { aggregate, days, fieldsOf, key, keyHeads, measureCells, measureHeads, sourceOf, withOpen } from "./question.js";
import { causeLink, windowCell } from "./records.js";
import { number, show } from "./show.js";

const NEWEST = 50;
const MOST_ROWS = 500;

const isOf = (window) => (other) => other.start === window.start && other.end === window.end && JSON.stringify(other.key) === JSON.stringify(window.key);
const causeOf = ({ adjustment, late_by_ms }) => (adjustment
  ? `with adjustment ${adjustment.id}: ${adjustment.reason}` : `with a correction, ${duration(late_by_ms)} late`);

async function read(isWanted) {
  const one = aggregate();
  const asked = [...key().map(keyParameter), ...days()];
  const [windows, corrections] = await Promise.all([
    askNewest(one, [...asked, ...withOpen(one)], chosen("first") ? MOST_ROWS : NEWEST),
    askRows(`v1/${one.name}/corrections`, [...asked, ["limit", MOST_ROWS]]),
  ]);
  if (!isWanted()) return null;
  const failed = [windows, corrections].find(({ error }) => error);
  if (failed) {
    sayInBox("windows", failed.error);
    return failed;
  }
  const others = one.key.filter((field) => !fieldsOf(key()).includes(field));
  // A window that is open, or whose events are all void, may have adjustments and no numbers.
  const oldest = windows.isCut ? windows.covers.from : "";
  const empty = corrections.rows.filter((late, at, all) => late.start > oldest && all.findIndex(isOf(late)) === at && !windows.rows.some(isOf(late)));
  const rowsOf = (window) => {
    const hasNumbers = !empty.includes(window);
    const start = windowCell(one, Object.entries(window.key ?? {}), window, rowName(one, hasNumbers ? window : { ...window, partial: false }));
    const numbers = hasNumbers ? measureCells(one, window) : measureHeads(one).map(() => "");
    const lateRow = (late) => ({ className: "late", cells: [causeLink(causeOf(late), one, late), ...others.map(() => ""), ...measureCells(one, late)] });
    return [{ cells: [start, ...keyCells(others, { key: window.key }), ...numbers] }, ...corrections.rows.filter(isOf(window)).map(lateRow)];
  };
  const rows = [...windows.rows, ...empty].sort((a, b) => b.start.localeCompare(a.start)).flatMap(rowsOf);
  show("windows", [`window (${shownZone()})`, ...keyHeads(others), ...measureHeads(one)], rows, "No windows");
  note("windows", coverage(one, windows.covers), sourceOf(one),
    windows.isCut && "Only the newest windows are shown: choose days to see others. The download has all.",
    corrections.next && `Only ${number(MOST_ROWS)} corrections are listed; the windows include all.`,
    marksIn(windows.rows, measuresOf(one)));
  offer("windows", windows.rows.length ? { one, parameters: windows.parameters, name: [key(), one.name] } : null);
  return windows;
}

equip("windows");
const follow = following("windows", 3, read);

// An aggregate without a key has one row for each window, so the overview lists them, too.
export function showWindows(obstacle) {
  sectionOf("windows").hidden = !key().length && aggregate().key.length > 0;
  return sectionOf("windows").hidden || follow(obstacle);
}
