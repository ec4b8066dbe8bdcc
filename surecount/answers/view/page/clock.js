// Local times of the page. The view computes all bounds; the browser's zone data only write them.
// A clock time is what the zone's clock shows, as 2026-01-31T23:59:00. Such texts are sorted like times.

export const HOUR_MS = 3600000;
export const DAY_MS = 24 * HOUR_MS;
export const SPANS_MS = { hour: HOUR_MS, day: DAY_MS, week: 7 * DAY_MS, month: 31 * DAY_MS, year: 366 * DAY_MS };
export const MIDNIGHT = "T00:00:00";
const monthFormat = (month) => new Intl.DateTimeFormat("en", { month, year: "numeric", timeZone: "UTC" });
const MONTHS = { long: monthFormat("long"), short: monthFormat("short") };
const UNITS_MS = [[" d", DAY_MS], [" h", HOUR_MS], [" min", 60000], [" s", 1000]];
const state = { zone: "UTC", format: null };

// Times are shown in UTC if the browser does not know the zone.
export function setZone(zone) {
  if (zone === state.zone) return;
  const two = "2-digit";
  const parts = { year: "numeric", month: two, day: two, hour: two, minute: two, second: two, hourCycle: "h23" };
  try {
    Object.assign(state, { format: zone === "UTC" ? null : new Intl.DateTimeFormat("en", { ...parts, timeZone: zone }), zone });
  } catch {
    Object.assign(state, { format: null, zone: "UTC" });
  }
}

// Lets a function that does not wait write its times in another zone.
export function inZone(zone, write) {
  const before = { ...state };
  setZone(zone);
  try {
    return write();
  } finally {
    Object.assign(state, before);
  }
}

export const shownZone = () => state.zone;

// The clock time of a time in milliseconds.
export function local(ms) {
  if (!state.format) return new Date(ms).toISOString().slice(0, 19);
  const { year, month, day, hour, minute, second } = Object.fromEntries(state.format.formatToParts(ms).map((part) => [part.type, part.value]));
  return `${year.padStart(4, "0")}-${month}-${day}T${hour}:${minute}:${second}`;
}

// The clock time of a time in an answer, or null without one.
export const clockTime = (text) => (text ? local(Date.parse(text)) : null);
export const clockText = (time) => time.replace("T", " ").replace(/:00$/, "");

// A time that the clock shows twice, when it is set back, has its offset.
export function localTime(text) {
  if (!text) return "";
  const ms = Math.floor(Date.parse(text) / 1000) * 1000;
  const shown = local(ms);
  const isTwice = state.format && [-60, -30, 30, 60].some((minutes) => local(ms + minutes * 60000) === shown);
  const offset = Date.parse(`${shown}Z`) - ms;
  const suffix = isTwice ? ` ${offset < 0 ? "-" : "+"}${new Date(Math.abs(offset)).toISOString().slice(11, 16)}` : "";
  return clockText(shown) + suffix;
}

// The date some days and months after a date, or after that of a clock time.
export function dateAfter(time, days, months = 0) {
  const date = new Date(time.slice(0, 10));
  date.setUTCMonth(date.getUTCMonth() + months, date.getUTCDate() + days);
  return date.toISOString().slice(0, 10);
}

// Whether a text is a day of the calendar that event times can have.
export const isDate = (text) => /^\d{4}-\d\d-\d\d$/.test(text) && !Number.isNaN(Date.parse(text))
  && dateAfter(text, 0) === text && text >= "1970-01-01" && text <= "9999-12-30";

// The name of the time from one clock time to before another: "2026", "January 2026", "2026-01-31", or its first and
// last day. Only a whole month or year has its name. `length` is that of a month's name.
export function rangeName(from, to, length = "long") {
  if (!from.endsWith(MIDNIGHT) || !to.endsWith(MIDNIGHT)) return `${clockText(from)} to ${clockText(to)}`;
  const [first, end] = [from.slice(0, 10), to.slice(0, 10)];
  if (first.endsWith("-01-01") && end === dateAfter(first, 0, 12)) return first.slice(0, 4);
  if (first.endsWith("-01") && end === dateAfter(first, 0, 1)) return MONTHS[length].format(new Date(first));
  return end === dateAfter(first, 1) ? first : `${first} to ${dateAfter(end, -1)}`;
}

// The local time at which the hour, day, week, month or year of a time begins.
export function spanStart(span, ms) {
  const shown = local(ms);
  if (span === "hour") return `${shown.slice(0, 13)}:00`;
  const day = new Date(shown.slice(0, 10));
  if (span === "week") day.setUTCDate(day.getUTCDate() - (day.getUTCDay() + 6) % 7);
  if (span === "month") day.setUTCDate(1);
  if (span === "year") day.setUTCMonth(0, 1);
  return day.toISOString().slice(0, 10);
}

// A length of time in its two largest units, such as "35 d 12 h", or as "1.5 s".
export function duration(ms) {
  if (ms < 60000) return `${Math.floor(ms / 100) / 10} s`;
  const at = UNITS_MS.findIndex(([, length]) => ms >= length);
  const [[large, largeMs], [small, smallMs]] = UNITS_MS.slice(at);
  const rest = Math.floor((ms % largeMs) / smallMs);
  return `${Math.floor(ms / largeMs)}${large}${rest ? ` ${rest}${small}` : ""}`;
}
