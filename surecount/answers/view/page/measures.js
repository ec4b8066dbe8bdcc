// The measures of an aggregate, and how their values and marks are shown.
import { localTime, shownZone } from "./clock.js";
import { element, keyText, number, shortened, visible } from "./show.js";

const KINDS = ["sum", "min", "max", "avg", "latest", "distinct"];
const MARKS = {
  lower_bound: "≥ marks a lower bound: records came very late, and their values may be new.",
  not_merged: "– stands for a distinct count over several keys or windows, which cannot be added up. Choose a key to see its windows.",
  partial_measures: "A partial measure was added by an upgrade, and lacks the earlier records.",
  unsettled: "An unsettled measure may still have void events, or count a value twice. Run surecount void --settle, or surecount recount.",
};

export const COUNT = { id: "count", text: "records", head: "#records", isNumber: true, isMergeable: true };

export const measuresOf = (aggregate) => KINDS.flatMap((kind) => (aggregate[kind] ?? []).map((name) => {
  const isNumber = kind !== "latest" || ["int", "decimal", "float"].includes(aggregate.types[name]);
  const text = `${kind}${["latest", "distinct"].includes(kind) ? "" : " of"} ${visible(name)}`;
  return { id: `${kind}.${name}`, kind, name, text, isNumber, isMergeable: kind !== "distinct", head: `${isNumber ? "#" : " "}${kind === "sum" ? name : `${kind} ${name}`}` };
}));

export const sumsOf = (aggregate) => measuresOf(aggregate).filter(({ kind }) => kind === "sum");

export const valueOf = (row, { kind, name }) => (kind ? row[kind]?.[name] : row.count);

const has = (row, mark, { kind, name }) => Boolean(row[mark]?.[kind]?.includes(name));

// The whole value with its marks. Nothing for a measure without values.
export function textOf(row, measure) {
  const value = valueOf(row, measure);
  const sign = row.adjustment && Number(value) > 0 ? "+" : ""; // an adjustment has differences
  const text = has(row, "not_merged", measure) ? "–" : value == null ? "" : measure.isNumber ? sign + number(value) : keyText(value) || "(empty)";
  return `${has(row, "lower_bound", measure) ? "≥ " : ""}${text}${has(row, "partial_measures", measure) ? " (partial)" : ""}${has(row, "unsettled", measure) ? " (unsettled)" : ""}`;
}

export function cellOf(row, measure) {
  const text = textOf(row, measure);
  const exact = measure.kind === "avg" && row.avg_of[measure.name];
  const time = measure.kind === "latest" && row.latest_time[measure.name];
  const title = exact ? `${number(exact.sum)} / ${number(exact.count)}` : time ? `${text} at ${localTime(time)} ${shownZone()}` : "";
  const className = ["lower_bound", "partial_measures", "unsettled"].some((mark) => has(row, mark, measure)) ? "warn" : "";
  return { node: element("span", { textContent: measure.isNumber ? text : shortened(text), title, className }), text: text + title };
}

// Explains the marks that some measures have in some rows.
export const marksIn = (rows, measures) => Object.entries(MARKS)
  .filter(([mark]) => rows.some((row) => measures.some((measure) => has(row, mark, measure)))).map(([, text]) => text).join(" ");
