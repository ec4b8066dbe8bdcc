// What the user has chosen, and what the view last said about itself.
import { chosen, keyIn } from "./address.js";
import { askRows } from "./api.js";
import { DAY_MS, HOUR_MS, SPANS_MS, clockTime, dateAfter, isDate, spanStart } from "./clock.js";
import { COUNT, cellOf, measuresOf, sumsOf } from "./measures.js";
import { find, iso, visible } from "./show.js";

const POINTS = 60;
// `adjusted` changes with voids and recounts, and `late` with each correction and reject.
export const state = { aggregates: [], asOf: {}, adjusted: "", late: "", explains: false };

// The fields and values whose numbers are shown, such as one customer. Empty on the overview.
export const key = () => keyIn("key");
export const fieldsOf = (someKey) => someKey.map(([field]) => field);
export const hasFields = (one, fields) => fields.every((field) => one.key.includes(field));
export const countsTheSame = (one, other) => JSON.stringify(one.where) === JSON.stringify(other.where);
export const withOpen = (one) => (one.running_ms ? [["open", "true"]] : []);
export const choosable = () => state.aggregates.filter((one) => hasFields(one, fieldsOf(key())));

// The aggregate in the chooser. By default, the one with the longest running totals.
export function chosenAggregate() {
  const some = choosable();
  const [longestRunning] = some.filter((one) => one.running_ms).sort((a, b) => b.window_ms - a.window_ms);
  return some.find((one) => one.name === chosen("aggregate")) ?? longestRunning ?? some[0] ?? state.aggregates[0];
}

export const zone = () => chosen("zone") || chosenAggregate().zone;

// The longest span at whose starts the chosen days begin and end; null if none are chosen.
function spanOfDays() {
  const bounds = days().filter(([name]) => name !== "zone").map(([, date]) => date);
  if (!bounds.length) return null;
  if (bounds.every((date) => date.endsWith("-01-01"))) return "year";
  if (bounds.every((date) => date.endsWith("-01"))) return "month";
  return bounds.every((date) => new Date(date).getUTCDay() === 1) ? "week" : "day";
}

// Whether an aggregate's windows fit into a span. In another zone than its own, the view has the last word.
export const fits = (one, span) => !span || (one.spans.includes(span) && !one.key.includes(span) && (one.zone === zone() || one.window_ms <= HOUR_MS));
export const fitsDays = (one) => fits(one, spanOfDays());

// The aggregate that knows most about the chosen key by a span and some further fields, or undefined.
// With `isForDays`, it should also have all of the chosen days.
export function bestFor({ span = null, fields = [], isForDays = true, mayDiffer = false }) {
  const own = chosenAggregate();
  const [first, last] = isForDays && spanOfDays() ? [chosen("first"), chosen("last")] : ["", ""];
  const closedUntil = clockTime(state.asOf.watermark) ?? "";
  const isStillOpen = Boolean(first || last) && !(last && dateAfter(last, 1) <= closedUntil);
  const mayBeDeleted = (one) => one.keep_ms && !(Date.parse(first) > Date.parse(state.asOf.watermark) - one.keep_ms + DAY_MS);
  const ranks = (one) => [
    isForDays && !fitsDays(one),
    !countsTheSame(one, own),
    mayBeDeleted(one) ? 1 / one.keep_ms : 0,
    isStillOpen && !one.running_ms ? Math.max(one.window_ms, DAY_MS) : 0,
    -one.window_ms, // long windows are quickest to add up
    one !== own,
    !one.running_ms,
    one.key.length,
  ];
  const compare = (a, b) => ranks(a).map((rank, at) => rank - ranks(b)[at]).find(Boolean) ?? 0;
  const usable = own.isFormer ? [own] : choosable().filter((one) => !one.isFormer && (mayDiffer || countsTheSame(one, own)));
  return usable.filter((one) => hasFields(one, fields) && fits(one, span)).sort(compare)[0];
}

// The chosen aggregate, unless the chosen days would cut its windows, and another one has the same records.
export function aggregate() {
  const own = chosenAggregate();
  const other = fitsDays(own) ? own : bestFor({ fields: own.key });
  return other && fitsDays(other) ? other : own;
}

// The key fields of the chosen aggregate. Another one that answers for it may have more.
export const chosenFields = () => chosenAggregate().key;

// A note for a box whose numbers are from another aggregate than the chosen one.
export function sourceOf(one) {
  if (one === chosenAggregate()) return "";
  return `From the aggregate ${one.name}${countsTheSame(one, chosenAggregate()) ? "" : ", which counts other records"}.`;
}

export const showable = (one) => [COUNT, ...measuresOf(one)].filter(({ isNumber }) => isNumber);

export function measure(one = aggregate()) {
  return showable(one).find(({ id }) => id === chosen("show")) ?? sumsOf(one)[0] ?? COUNT;
}

// Bars that would cut windows cannot be chosen, nor those that the API would take for a key field.
// In another zone, the view says whether they fit.
export const isSpanOf = (one, name) => name === "window"
  || (Object.hasOwn(SPANS_MS, name) && !one.key.includes(name) && (zone() !== one.zone || one.spans.includes(name)));
export const span = () => (isSpanOf(aggregate(), chosen("each")) ? chosen("each") : "window");
export const spanMs = () => SPANS_MS[span()] ?? aggregate().window_ms;

// What was asked may have changed before the answer arrives.
export const question = () => JSON.stringify([key(), aggregate().name, chosenAggregate().name, measure().id, span(), days(), problem()]);
export const keyHeads = (fields) => fields.map((name) => ` ${name}`);
export const measureHeads = (one) => [COUNT, ...measuresOf(one)].map(({ head }) => head);
export const measureCells = (one, row) => [COUNT, ...measuresOf(one)].map((each) => cellOf(row, each));

// Why the question has no answer, or "".
export function problem() {
  if (!choosable().length) return `No aggregate has ${visible(fieldsOf(key()).join(" and "))} in its key.`;
  for (const name of ["first", "last"]) {
    // A browser gives no value for a date such as 31 February.
    if (find(name).validity.badInput) return `The ${name} day is incomplete, or not in the calendar.`;
    if (chosen(name) && !isDate(chosen(name))) return `The ${name} day, ${visible(chosen(name))}, is no date of the years 1970 to 9999.`;
  }
  return chosen("last") && chosen("last") < chosen("first") ? "The last day is before the first day." : "";
}

// The zone and the chosen days as parameters. The last day is included.
export function days() {
  const parameters = [["zone", zone()]];
  if (isDate(chosen("first"))) parameters.push(["from", chosen("first")]);
  if (isDate(chosen("last"))) parameters.push(["to", dateAfter(chosen("last"), 1)]);
  return parameters;
}

// Without a first day, the last spans. From the start of one, or else the first bar would show a part of it.
export async function range() {
  const [one, given] = [aggregate(), new Map(days())];
  const end = given.get("to") ?? one.end ?? state.asOf.watermark;
  if (given.has("from") || !end) return [...given];
  const at = Math.max(0, Date.parse(end) - POINTS * spanMs());
  // The view moves a bound to the next window. A millisecond earlier, it is never a midnight that could be refused.
  const from = span() === "window" ? iso(at - (at % spanMs()) - 1) : spanStart(span(), at);
  // 60 months ago, there may have been no meter. A bound that leaves nothing out would only name a time without events.
  const earlier = await askRows(`v1/${one.name}`, [["zone", given.get("zone")], ["to", from], ["group_by", "window"], ["limit", 1]]);
  return earlier.rows.length || earlier.error ? [["from", from], ...given] : [...given];
}
