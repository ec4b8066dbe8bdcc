// Which time a row or a box covers, and what that time is called.
import { DAY_MS, HOUR_MS, MIDNIGHT, clockText, clockTime, dateAfter, local, localTime, rangeName, shownZone } from "./clock.js";
import { state } from "./question.js";
import { marked } from "./show.js";

const DAYS_AND_MONTHS = { day: [1, 0], week: [7, 0], month: [0, 1], year: [0, 12] };
const latest = (...times) => times.filter(Boolean).sort().at(-1) ?? null;
const earliest = (...times) => times.filter(Boolean).sort()[0] ?? null;

// The days and months of an aggregate's windows; null if they are no whole days. A month counts as 31 days there.
function lengthOf({ window, window_ms }) {
  if (/^\d+\s*(month|quarter|year)/.test(window)) return [0, Math.round(window_ms / (31 * DAY_MS))];
  return window_ms % DAY_MS ? null : [window_ms / DAY_MS, 0];
}

// The clock times of a row of whole days, or null. A row over several keys has no end of its own.
function wholeDays(one, row, span) {
  const start = clockTime(row.start);
  if (row.end) return start.endsWith(MIDNIGHT) && clockTime(row.end).endsWith(MIDNIGHT) ? [start, clockTime(row.end)] : null;
  const length = span === "window" ? lengthOf(one) : DAYS_AND_MONTHS[span];
  const isRegular = start.endsWith(length?.[1] ? `-01${MIDNIGHT}` : MIDNIGHT);
  if (!length || (span === "window" && !isRegular)) return null;
  return [start.slice(0, 10) + MIDNIGHT, dateAfter(start, ...length) + MIDNIGHT];
}

// The start of the first window that the view has not deleted, if it has deleted any.
const firstKept = ({ kept, incomplete }) => (incomplete <= kept ? incomplete : kept);

// The clock times of that part of a row of whole days which an answer covers, or null.
export function daysOf(one, row, span, covers = {}) {
  const days = wholeDays(one, row, span);
  if (!days || span === "window") return days;
  return [latest(days[0], clockTime(covers.from), clockTime(firstKept(covers))), earliest(days[1], clockTime(covers.to))];
}

// "December 2026" for all of it, "2026-12-10 to 2026-12-31" for a part, and the start of anything shorter than a day.
export function timeName(one, row, span = "window", covers = {}, length = "long") {
  const days = daysOf(one, row, span, covers);
  return days ? rangeName(...days, length) : localTime(row.start);
}

// The name of a row's time with its marks. A span that has not ended is so far, even if it has only closed windows.
export function rowName(one, row, span = "window", covers = {}) {
  const end = daysOf(one, row, span, covers)?.[1] ?? local(Date.parse(row.start) + HOUR_MS);
  const hasNotEnded = span !== "window" && !one.isFormer && end > (clockTime(state.asOf.watermark) ?? "");
  return marked({ ...row, open: row.open || hasNotEnded }, timeName(one, row, span, covers));
}

// The name of the time between two times of an answer. Each may be missing.
export function boundsName({ from, to }) {
  if (from && to) return rangeName(clockTime(from), clockTime(to));
  if (from) return `the time from ${clockText(clockTime(from)).replace(/ 00:00$/, "")}`;
  return to ? `the time until ${localTime(to)}` : "all time in the view";
}

// Whether the bounds of a question lie within one window, so that it has none.
export const coversNothing = ({ from, to }) => Boolean(from && to && from >= to);

const lacksOpen = (one, { to }) => !one.running_ms && !one.isFormer && !(to && state.asOf.watermark && to <= state.asOf.watermark);

// The name of the time that an answer has: without the deleted windows, and marked if its end is still open.
export function coveredName(one, covers) {
  const from = latest(covers.from, firstKept(covers));
  const name = boundsName(coversNothing({ ...covers, from }) ? covers : { ...covers, from });
  return covers.to && lacksOpen(one, covers) ? `${name} so far` : name;
}

// Why an answer may lack records of the time that it covers.
export function gapsOf(one, { from, to, kept, incomplete }) {
  const { watermark } = state.asOf;
  const lacksOld = Boolean(kept) && !(from >= kept);
  return [
    lacksOpen(one, { to }) && (watermark ? `Windows that end after ${localTime(watermark)} are still open, and left out.` : "All windows are still open, and left out."),
    lacksOld && `The view has deleted the windows until ${localTime(kept)}.`,
    incomplete && !(incomplete <= kept) && `Windows before ${localTime(incomplete)} may be incomplete: Kafka had deleted records.`,
  ].filter(Boolean);
}

// The sentences below a box.
export function coverage(one, covers) {
  if (coversNothing(covers)) return `No window of ${one.name} begins in these days: it has windows of ${one.window}.`;
  return [`Covers ${coveredName(one, covers)} (${shownZone()}).`, ...gapsOf(one, covers)].join(" ");
}
