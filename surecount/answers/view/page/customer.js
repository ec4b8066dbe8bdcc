// The view of one customer, or of any other values of key fields: their totals, months, days, hours and other fields.
import { chosen } from "./address.js";
import { askNewest, askRows, keyParameter, paced } from "./api.js";
import { equip, following, note, sayInBox, sectionOf } from "./boxes.js";
import { MIDNIGHT, dateAfter, shownZone } from "./clock.js";
import { coverage, coveredName, coversNothing, daysOf, gapsOf, rowName } from "./covered.js";
import { offer } from "./downloads.js";
import { fieldName, keyTitle } from "./key_names.js";
import { keyCells, linkTo, toKey } from "./links.js";
import { COUNT, cellOf, marksIn, measuresOf, sumsOf } from "./measures.js";
import { bestFor, choosable, chosenAggregate, countsTheSame, days, fieldsOf, fitsDays, key, keyHeads, measure, measureCells, measureHeads, sourceOf, state, withOpen, zone } from "./question.js";
import { boundsOf, canExplain, recordsLink } from "./records.js";
import { searchKeys, showItems, suggestions } from "./search.js";
import { element, find, isPartial, show, visible } from "./show.js";

const NEWEST = { month: 24, day: 31, hour: 50 };
const MOST_DAYS = 400;
const MOST_VALUES = 100;
const NOTHING = "No records were counted in this time.";
const paceName = paced(3);
const fieldBoxes = new Map();
let [shownKey, isKnown] = [null, false];

const ofKey = (one) => [...key().map(keyParameter), ...withOpen(one)];
const fileOf = (one, parameters, ...words) => ({ one, parameters, name: [key(), ...words] });
const hasNoWindows = (one, covers) => coversNothing(covers) || gapsOf(one, covers).length > 0;
const emptyText = (one, covers) => (hasNoWindows(one, covers) ? "The view has no window of this time: see below." : NOTHING);

// One row for each aggregate that has the key, and whose windows fit into the chosen days.
async function readTotals(isWanted) {
  const present = choosable().filter((one) => !one.isFormer || one === chosenAggregate());
  const fitting = present.some(fitsDays) ? present.filter(fitsDays) : present;
  const groups = fieldsOf(key()).map((field) => ["group_by", field]);
  const answers = await Promise.all(fitting.map((one) => askRows(`v1/${one.name}`, [...ofKey(one), ...groups, ...days()])));
  if (!isWanted()) return null;
  const sums = [...new Map(fitting.flatMap(sumsOf).map((sum) => [sum.id, sum])).values()];
  const rows = fitting.map((one, at) => {
    const { rows: [row], covers, error } = answers[at];
    const hasRecords = canExplain(one) && covers.from && covers.to && !coversNothing(covers);
    const time = error ?? (coversNothing(covers) ? "no window begins in these days" : coveredName(one, covers));
    const numbers = [COUNT, ...sums].map((each) => (row ? cellOf(row, each) : each === COUNT && !error && !hasNoWindows(one, covers) ? 0 : ""));
    const marks = row ? `${isPartial(row) ? " (partial)" : ""}${row.open ? " so far" : ""}` : "";
    return { cells: [one.name, time + marks, ...numbers, hasRecords ? recordsLink("list", one, key(), covers) : ""] };
  });
  show("totals", ["aggregate", "covers", COUNT.head, ...sums.map(({ head }) => head), "single records"], rows);
  const remarks = fitting.flatMap((one, at) => {
    const filter = !countsTheSame(one, chosenAggregate()) && `It counts ${one.where.length ? `only records with ${one.where.join("; ")}` : "all records"}.`;
    const sentences = [filter, ...(answers[at].error ? [] : gapsOf(one, answers[at].covers))].filter(Boolean);
    return sentences.length ? [visible(`${one.name}: ${sentences.join(" ")}`)] : [];
  });
  const leftOut = present.filter((one) => !fitting.includes(one)).map(({ name }) => name);
  note("totals", `Times are in ${shownZone()}.`, fitting.length > 1 && "A record may be in several aggregates, so do not add the rows.",
    leftOut.length && `These days would cut the windows of ${leftOut.join(", ")}.`, ...remarks);
  return answers.find(({ error }) => error);
}

// A month or a day chooses its days.
function timeCell(one, row, span, covers) {
  const [name, bounds] = [rowName(one, row, span, covers), daysOf(one, row, span, covers)];
  if (!bounds?.[1].endsWith(MIDNIGHT)) return name;
  return linkTo(name, { first: bounds[0].slice(0, 10), last: dateAfter(bounds[1], -1), records: null }, "totals-title", "Show these days");
}

// The months stay whatever days are chosen, since they lead to other days.
async function readSpans(span, isWanted) {
  const [id, isForDays] = [`${span}s`, span !== "month"];
  const one = bestFor({ span, isForDays });
  if (!one) return sayInBox(id, `No aggregate of these records has windows that fit into ${span}s in ${visible(zone())}.`);
  const limit = span === "day" && chosen("first") ? MOST_DAYS : NEWEST[span];
  const answer = await askNewest(one, [...ofKey(one), ["group_by", span], ...(isForDays ? days() : [["zone", zone()]])], limit);
  if (!isWanted()) return null;
  const { rows, covers, parameters, isCut, error } = answer;
  const recordCells = (row) => (canExplain(one) ? [recordsLink("list", one, key(), boundsOf(one, row, span, covers))] : []);
  show(id, [span, ...measureHeads(one), ...(canExplain(one) ? ["single records"] : [])],
    rows.map((row) => ({ cells: [timeCell(one, row, span, covers), ...measureCells(one, row), ...recordCells(row)] })), error ?? emptyText(one, covers));
  note(id, ...(error ? [] : [coverage(one, covers), isCut && "Choose days to see older ones. The download has all.", sourceOf(one), marksIn(rows, measuresOf(one))]));
  offer(id, rows.length ? fileOf(one, parameters, id) : null);
  return answer;
}

async function readField(field, id, isWanted) {
  const one = bestFor({ fields: [field], mayDiffer: true });
  const sorted = measure(one).isMergeable ? measure(one) : COUNT;
  const groups = [...fieldsOf(key()), field].map((name) => ["group_by", name]);
  const parameters = [...ofKey(one), ...groups, ["order", `-${sorted.id}`], ...days()];
  const answer = await askRows(`v1/${one.name}`, [...parameters, ["limit", MOST_VALUES]]);
  if (!isWanted()) return null;
  const { rows, covers, next, error } = answer;
  show(id, [...keyHeads([field]), ...measureHeads(one)],
    rows.map((row) => ({ cells: [...keyCells([field], row), ...measureCells(one, row)] })), error ?? emptyText(one, covers));
  note(id, ...(error ? [] : [coverage(one, covers), next && `These are the ${MOST_VALUES} largest; the download has all.`, sourceOf(one), marksIn(rows, measuresOf(one))]));
  offer(id, rows.length ? fileOf(one, parameters, "by", field) : null);
  return answer;
}

// The box of a field is made when it is first needed.
function boxOf(field) {
  if (!fieldBoxes.has(field)) {
    const id = `field-${fieldBoxes.size}`;
    const section = element("section", {}, element("h2", { id: `${id}-title`, textContent: `By ${fieldName(field)}` }),
      element("div", { id, className: "long" }));
    section.setAttribute("aria-labelledby", `${id}-title`);
    find("fields").append(section);
    equip(id);
    fieldBoxes.set(field, { id, follow: following(id, 3, (isWanted) => readField(field, id, isWanted)) });
  }
  return fieldBoxes.get(field);
}

function showHeading() {
  const each = key().length > 1 ? key().map((part) => linkTo(`Only ${keyTitle([part])}`, toKey([part]), "key-title")) : [];
  const links = [linkTo("Overview", toKey([]), "pipeline"), ...each];
  find("key-title").textContent = keyTitle(key()).replace(/^./, (letter) => letter.toUpperCase());
  find("wider").replaceChildren(...links.flatMap(({ node }, at) => (at ? [" · ", node] : [node])));
  find("unknown").textContent = "";
  find("meant").replaceChildren();
}

// A misspelt name has no numbers either. That must not look like a customer who has used nothing.
async function checkName(isWanted) {
  const [[field, value]] = key();
  const having = state.aggregates.filter((one) => one.key.includes(field)).sort((a, b) => b.window_ms - a.window_ms);
  let isFound = false;
  for (const one of having) {
    const answer = await askRows(`v1/${one.name}`, [keyParameter([field, value]), ...withOpen(one), ["limit", 1]]);
    if (answer.error) return answer;
    isFound = answer.rows.length > 0;
    if (isFound) break;
  }
  const { keys = [] } = isFound ? {} : await searchKeys(String(value));
  if (!isWanted()) return null;
  isKnown = isFound;
  const advice = keys.length ? "Did you mean:" : "Check its spelling and letter case. Without running totals, a new name appears when its first window has closed.";
  find("unknown").textContent = isFound ? "" : `The view knows no ${keyTitle([[field, value]])}, so it cannot say what was used. ${advice}`;
  showItems("meant", suggestions(keys));
  find("main").classList.toggle("unknown-key", !isFound);
  return null;
}

const withoutDays = () => JSON.stringify([key(), chosenAggregate().name, zone()]);
const followTotals = following("totals", 3, readTotals);
const followMonths = following("months", 3, (isWanted) => readSpans("month", isWanted), withoutDays);
const followDays = following("days", 3, (isWanted) => readSpans("day", isWanted));
const followHours = following("hours", 3, (isWanted) => readSpans("hour", isWanted));
["totals", "months", "days", "hours"].forEach(equip);

// `obstacle` is a sentence that stands in place of the numbers.
export function showCustomer(obstacle) {
  const subject = JSON.stringify(key());
  if (subject !== shownKey) {
    [shownKey, isKnown] = [subject, false];
    find("main").classList.remove("unknown-key");
    showHeading();
  }
  if (!key().length) return [];
  const others = [...new Set(choosable().flatMap((one) => one.key))]
    .filter((field) => !fieldsOf(key()).includes(field) && bestFor({ fields: [field], mayDiffer: true }));
  others.forEach(boxOf);
  for (const [field, { id }] of fieldBoxes) sectionOf(id).hidden = !others.includes(field);
  const isOneDay = Boolean(chosen("first")) && chosen("first") === chosen("last");
  const hasHours = isOneDay && Boolean(bestFor({ span: "hour" }));
  sectionOf("hours").hidden = !hasHours;
  return [
    isKnown || paceName(subject, (isWanted) => checkName(() => isWanted() && subject === shownKey)),
    followTotals(obstacle), followMonths(obstacle), followDays(obstacle), hasHours && followHours(obstacle),
    ...others.map((field) => boxOf(field).follow(obstacle)),
  ];
}
