// Closed periods: what their statements say, and what has come since. The view reads both from Kafka.
import { chosen, go } from "./address.js";
import { askRows, paced } from "./api.js";
import { showAge } from "./boxes.js";
import { inZone } from "./clock.js";
import { boundsName } from "./covered.js";
import { save } from "./downloads.js";
import { keyTitle } from "./key_names.js";
import { linkTo } from "./links.js";
import { showPeriod } from "./period.js";
import { key, state } from "./question.js";
import { LOADING, element, find, link, plural, show, signed, visible } from "./show.js";
import { askAdjustments, hasDoubts, known, numberHeads, numbers, ofPeriod, stated, statedAggregates, sumsIn } from "./statements.js";

const NEWEST = 12;
const [paceList, paceLater] = [paced(5), paced(20)];
// What came since each period, by aggregate, period and key.
const later = new Map();
let outages = 0;

const idOf = (period) => JSON.stringify([stated(), period.name, key()]);
const listed = () => (chosen("periods") === "all" ? known.periods : known.periods.slice(0, NEWEST));

export function showPeriods() {
  follow();
  paceList("journal", async () => {
    const answer = await askRows("v1/periods.json");
    // A statement stays true during an outage, but what was known of its adjustments may not.
    if (answer.error) {
      later.clear();
      outages += 1;
    }
    Object.assign(known, { periods: answer.periods?.toReversed() ?? known.periods, isRead: true, error: answer.error });
    follow();
    return answer;
  }).then(showAges);
}

const showAges = () => showAge("periods", ...(known.error ? [] : [paceList, paceLater]));

function follow() {
  list();
  showPeriod();
  if (!known.error) readLater();
}

function readLater() {
  const periods = listed().filter(({ totals }) => totals[stated()]);
  paceLater(JSON.stringify([periods.map(idOf), state.adjusted, outages]), async (isWanted) => {
    let failed = null;
    for (const period of periods) {
      const id = idOf(period);
      const answer = await askAdjustments(period.name, ["limit", 1]);
      if (!isWanted()) return null;
      later.set(id, answer);
      list();
      if (answer.isPassing) failed = answer;
    }
    return failed;
  }, state.late).then(showAges);
}

// The sums that have changed, or else the count.
function changeOf({ sum, count }, sums) {
  const changed = sums.filter((name) => Number(sum?.[name] ?? 0) !== 0);
  if (!changed.length) return `${count > 0 ? "+" : ""}${plural(count, "record")}`;
  return changed.map((name) => `${signed(sum[name])} ${visible(name)}`).join(", ");
}

function lacksOf({ doubts, rejects = {} }) {
  const open = Object.values(rejects).reduce((sum, count) => sum + count, 0);
  if (open) return `, ${plural(open, "open reject")}`;
  return hasDoubts(doubts) ? ", incomplete" : "";
}

function laterCell(answer, sums) {
  if (!answer) return known.error ? "unknown" : LOADING;
  const changes = answer.totals?.adjustments;
  const text = !changes ? "unknown" : `${changes.rows ? `${changeOf(changes, sums)} in ${plural(changes.rows, "row")}` : "none"}${lacksOf(answer)}`;
  return { node: element("span", { className: text === "none" ? "" : "warn", title: visible(answer.error ?? ""), textContent: text }), text };
}

function auditCell({ name, proven, accepted }) {
  const text = visible([proven ? "proven" : "not proven", ...accepted.map((code) => `accepted ${code}`)].join(", "));
  const cell = linkTo(text, { period: name, "period.page": null }, "proof-title", "Show why");
  cell.node.className = proven ? "ok" : "warn";
  return cell;
}

function downloadCell(period) {
  const button = (kind) => link(kind, () => {
    const parameters = [...ofPeriod(period.name, kind === "adjustments"), ...(period.zone === "UTC" ? [] : [["zone", period.zone]])];
    save({ path: `v1/${stated()}/csv`, parameters, name: [stated(), period.name, key(), kind] }, find("periods-saved"));
  }, [period.name, kind], `Download the ${kind} of ${visible(period.name)} as CSV`).node;
  return { node: element("span", {}, button("statement"), " · ", button("adjustments")), text: period.name };
}

function numberCells(period, sums) {
  const answer = later.get(idOf(period));
  const total = key().length ? answer?.totals?.statement : period.totals[stated()];
  if (!period.totals[stated()]) return [...numbers(null, sums), stated() ? `it lacks ${stated()}` : "it lacks this key's fields", ""];
  // No row is no statement of a usage of 0: the name may be misspelt.
  const cells = key().length && total?.count === 0 ? ["no row", ...sums.map(() => "")] : numbers(total, sums);
  return [...cells, laterCell(answer, sums), downloadCell(period)];
}

function showChoices() {
  const [names, select] = [statedAggregates(), find("statements")];
  if (select.dataset.names !== names.join()) select.replaceChildren(...names.map((name) => element("option", { textContent: name })));
  select.dataset.names = names.join();
  select.value = stated();
  select.parentElement.hidden = names.length < 2;
  const hasOlder = listed().length < known.periods.length;
  if (hasOlder === find("periods-older").hasChildNodes()) return;
  find("periods-older").replaceChildren(...(hasOlder ? [linkTo("Show older periods", { periods: "all" }, "periods-title").node] : []));
}

function list() {
  const sums = sumsIn(known.periods.map(({ totals }) => totals[stated()]));
  const zones = [...new Set(listed().map(({ zone }) => zone))];
  showChoices();
  show("periods", ["period", "covers", "audit", ...numberHeads(sums), "adjustments", "download"], listed().map((period) => ({
    cells: [
      linkTo(visible(period.name), { period: period.name, "period.page": null }, "period-title", "List its adjustments"),
      inZone(period.zone, () => boundsName(period)) + (zones.length > 1 ? ` (${period.zone})` : ""),
      auditCell(period), ...numberCells(period, sums),
    ],
  })), known.error ?? (known.isRead ? "None yet. The command “surecount close” freezes a period for billing." : LOADING));
  find("periods-note").textContent = !known.periods.length ? "" : known.error ?? [
    key().length && `Only the ${keyTitle(key())}.`,
    stated() && `The aggregate ${stated()}${zones.length > 1 ? "" : `, in ${zones[0]}`}.`,
    "A statement never changes; adjustments came after it.",
  ].filter(Boolean).join(" ");
}

find("statements").addEventListener("change", (event) => go({ statements: event.target.value, "period.page": null }));
