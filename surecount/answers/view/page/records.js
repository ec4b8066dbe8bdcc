// The records behind a number, each with its account, page by page.
import { chosen, keyIn } from "./address.js";
import { askRows, keyParameter } from "./api.js";
import { HOUR_MS, localTime, shownZone } from "./clock.js";
import { boundsName, daysOf, rowName } from "./covered.js";
import { offer } from "./downloads.js";
import { keyTitle, keysName } from "./key_names.js";
import { linkTo } from "./links.js";
import { pageIn, showPages } from "./pages.js";
import { state, zone } from "./question.js";
import { element, find, iso, keyText, nameClass, number, sentence, shortened, show, visible } from "./show.js";

const VERDICTS = { adds_up: ["ok", "They add up."], open: ["warn", "Still open."], deleted: ["warn", "Incomplete."], differs: ["fail", "They do not add up."] };
const COUNTED = ["result", "correction", "counted"];
const RECORDS = 200;
const READING = "Reading the records from Kafka …";
let shown = null;

const totals = ({ count, sum }) => Object.entries(sum ?? {}).reduce((text, [name, value]) => `${text}, ${name} ${number(value)}`, `count ${number(count)}`);

function say(className, verdict, text, notes = []) {
  find("records-verdict").replaceChildren(element("strong", { className, textContent: verdict }), ` ${visible(text)}`);
  find("records-notes").textContent = visible(notes.filter(Boolean).join(" "));
}

export const canExplain = (one) => state.explains && !one.isFormer;

// The bounds of a row. A window over all keys has no end: a millisecond after its start asks for this window alone.
export function boundsOf(one, row, span = "window", covers = {}) {
  const days = span === "window" ? null : daysOf(one, row, span, covers);
  if (days) return { from: days[0], to: days[1], zone: zone() };
  return { from: row.start, to: row.end ?? iso(Date.parse(row.start) + (span === "hour" ? HOUR_MS : 1)) };
}

// The changes of the address that list records. With a `cause`, only those that are late, or of a void or recount.
export const toRecords = (one, key, bounds, cause = null) => ({
  records: one.name, "records.key": key, "records.from": bounds.from, "records.to": bounds.to, "records.zone": bounds.zone, "records.cause": cause,
});

export const recordsLink = (text, one, key, bounds, cause) => linkTo(text, toRecords(one, key, bounds, cause), "records-title", "List the records");

// The time of a window is a link to its records.
export const windowCell = (one, key, row, text = rowName(one, row)) => (canExplain(one) ? recordsLink(text, one, key, boundsOf(one, row)) : text);

// A correction or an adjustment leads to its events. A rebuild has counted all of the window again.
export function causeLink(text, one, row) {
  if (!one || !canExplain(one)) return text;
  const cause = row.adjustment?.id ?? "late";
  return recordsLink(visible(text), one, Object.entries(row.key ?? {}), boundsOf(one, row), /^(late$|void-|recount-)/.test(cause) ? cause : null);
}

function describe(one, covers) {
  const cause = chosen("records.cause");
  const whose = keyTitle(keyIn("records.key")) || `All ${keysName(one)}`;
  const time = covers?.from ? `Covers ${boundsName(covers)} (${shownZone()}), in the aggregate ${one.name}.` : "";
  const which = cause === "late" ? "Only records that came late, or may have, are listed." : `Only the records that ${visible(cause)} has changed are listed.`;
  const all = linkTo("List all", { "records.cause": null, "records.page": null }, "records-title").node;
  find("records-of").replaceChildren(`${whose.replace(/^./, (letter) => letter.toUpperCase())}. ${time}`, ...(cause ? [` ${which} `, all] : []));
}

// Reads the records again when the view's numbers for them change, or else the page would show two totals of a window.
export async function showRecords() {
  const one = state.aggregates.find(({ name }) => name === chosen("records"));
  find("records").parentElement.hidden = !one;
  if (!one) {
    shown = null;
    return;
  }
  const given = (names) => names.map((name) => [name, chosen(`records.${name}`)]).filter(([, text]) => text);
  const parameters = [...keyIn("records.key").map(keyParameter), ...given(["from", "to", "zone"])];
  const skipped = (pageIn("records.page") - 1) * RECORDS;
  const page = [...given(["cause"]), ["limit", RECORDS], ["after", skipped]];
  const subject = JSON.stringify([one.name, parameters, page, zone()]);
  if (shown?.subject !== subject) {
    shown = { subject };
    describe(one);
    find("records").scrollTop = 0; // a hidden list would keep its place
    find("records").hidden = true;
    offer("records", null);
    find("records-pages").replaceChildren();
    say("", "", READING);
  }
  const asked = shown;
  const { rows, covers } = await askRows(`v1/${one.name}`, [...parameters, ["group_by", "window"]]);
  const numbers = JSON.stringify([rows, state.adjusted]);
  if (asked !== shown || asked.isReading || asked.numbers === numbers) return;
  if (asked.numbers) say("", "", READING);
  else describe(one, covers);
  Object.assign(asked, { numbers, isReading: true });
  askRows(`v1/${one.name}/explain`, [...parameters, ...page]).then((answer) => {
    asked.isReading = false;
    if (answer.isPassing) asked.numbers = null; // so that they are asked for again
    if (asked !== shown) return;
    fill(answer, skipped);
    const name = [keyIn("records.key"), "records", chosen("records.cause"), covers.from && boundsName(covers)];
    const whole = [...given(["from", "to", "cause"]), ...keyIn("records.key").map(keyParameter), ["zone", chosen("records.zone") || zone()]];
    offer("records", answer.error ? null : { path: `v1/${one.name}/explain/csv`, parameters: whole, name });
  });
}

function fill(answer, skipped) {
  find("records").hidden = Boolean(answer.error);
  if (answer.error) return say("fail", "No answer.", answer.error);
  const accounts = Object.entries(answer.accounts).map(([name, records]) => `${number(records)} ${name}`).join(", ");
  const why = answer.verdict === "adds_up" ? "" : `${sentence(answer.summary)} `;
  const compared = answer.verdict === "open" ? `So far, at ${localTime(iso(Date.now()))}: ${totals(answer.open)}.`
    : `The records that count: ${totals(answer.listed)}. Results and corrections: ${totals(answer.written)}.`;
  say(...(VERDICTS[answer.verdict] ?? ["warn", answer.verdict]), why + compared, [
    accounts && `Accounts: ${accounts}.`,
    ...answer.notes.map(sentence),
    `Read at ${localTime(iso(Date.now()))}.`,
  ]);
  list(answer);
  showPages("records", "Records", { skipped, shown: answer.records.length, more: answer.more });
}

function list({ records, key }) {
  const names = (member) => [...new Set(records.flatMap((record) => Object.keys(record[member] ?? {})))];
  const [keys, fields] = [names("key").filter((name) => !(name in key)), names("fields")];
  const [hasIds, hasValues] = [records.some((record) => record.event_id != null), records.some((record) => "value" in record)];
  const short = (value) => {
    const text = value === undefined ? "" : keyText(value);
    return { node: element("span", { className: nameClass(text), textContent: shortened(text), title: shortened(text) === text ? "" : text }), text };
  };
  const whole = ({ value }, origin) => {
    const text = visible(typeof value === "string" ? value : JSON.stringify(value));
    return { node: element("details", {}, element("summary", { textContent: "show" }), element("pre", { textContent: text })), text: origin };
  };
  const heads = [`event time (${shownZone()})`, ...(hasIds ? ["event id"] : []), ...[...keys, ...fields].map((name) => ` ${name}`),
    "account", "origin", ...(hasValues ? ["record"] : [])];
  show("records", heads, records.map((record) => {
    const origin = `${record.topic}:${record.partition}:${record.offset}`;
    return {
      className: COUNTED.includes(record.account) ? "" : "uncounted",
      cells: [
        localTime(record.time), ...(hasIds ? [short([record.event_id ?? ""].flat().join(", "))] : []),
        ...keys.map((name) => short(record.key?.[name])), ...fields.map((name) => short(record.fields?.[name])),
        [record.account, record.detail].filter(Boolean).join(": "), origin, ...(hasValues ? [whole(record, origin)] : []),
      ],
    };
  }), "No records");
}
