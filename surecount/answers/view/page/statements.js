// What the two boxes of closed periods share. Neither depends on the chooser: a statement has its own time and zone.
import { chosen } from "./address.js";
import { askRows, keyParameter } from "./api.js";
import { fieldsOf, hasFields, key, state } from "./question.js";

// The newest period is first.
export const known = { periods: [], isRead: false, error: null };

export const described = (name) => state.aggregates.find((one) => one.name === name);
export const sumsIn = (rows) => [...new Set(rows.flatMap((row) => Object.keys(row?.sum ?? {})))];
export const numberHeads = (sums) => ["#records", ...sums.map((name) => `#${name}`)];
export const numbers = (row, sums) => [row?.count, ...sums.map((name) => row?.sum?.[name])];

// The page asks for only some rows, which is no fault of the period.
export const hasDoubts = (doubts = []) => doubts.some((doubt) => doubt !== "cut");

// The names of the aggregates in statements that have the chosen key. A bill is likely the one with the longest windows.
export function statedAggregates() {
  const names = [...new Set(known.periods.flatMap((period) => period.aggregates))];
  const hasKey = (name) => hasFields(described(name) ?? { key: [] }, fieldsOf(key()));
  return names.filter(hasKey).sort((a, b) => (described(b)?.window_ms ?? 0) - (described(a)?.window_ms ?? 0));
}

export const stated = () => statedAggregates().find((name) => name === chosen("statements")) ?? statedAggregates()[0];

// The parameters of a period's rows of the chosen key.
export const ofPeriod = (period, isAdjustments) => [["period", period], ["adjustments", isAdjustments], ...key().map(keyParameter)];

// The page shows only the count and the sums of a period. So the marks of other measures must not put them in doubt.
export function askAdjustments(period, ...more) {
  const total = known.periods.find(({ name }) => name === period)?.totals[stated()];
  const measures = total ? ["count", ...sumsIn([total]).map((name) => `sum.${name}`)] : [];
  return askRows(`v1/${stated()}`, [...ofPeriod(period, true), ...measures.map((name) => ["measure", name]), ...more]);
}
