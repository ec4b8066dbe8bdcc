// Closed periods: what their statements say, and what has come since. The view reads both from Kafka.
import { askRows, paced, save } from "./api.js";
import { localTime, rangeName, shownZone } from "./clock.js";
import { aggregate, startName, state, zone } from "./question.js";
import { LOADING, element, find, iso, keyText, link, plural, sentence, shortened, show, signed, visible } from "./show.js";

const ROWS = 200;
const [paceList, paceOne, paceLater] = [paced(20), paced(20), paced(50)];
const NEWEST = 12;
// `later` has what came since, by aggregate and period. Only the newest periods are asked without a click.
const known = { later: new Map(), periods: [], isRead: false, outages: 0, error: null, chosen: null, read: "" };

const sumsIn = (rows) => [...new Set(rows.flatMap((row) => Object.keys(row?.sum ?? {})))];
const numberHeads = (sums) => ["#records", ...sums.map((name) => `#${name}`)];
const numbers = (row, sums) => [row?.count, ...sums.map((name) => row?.sum?.[name])];

export function showPeriods() {
  list();
  paceList("journal", async () => {
    const { periods, error } = await askRows("v1/periods.json");
    // A statement stays true during an outage, but what was known of its adjustments may not.
    if (error) {
      known.later.clear();
      known.outages += 1;
    }
    Object.assign(known, { periods: periods?.toReversed() ?? known.periods, isRead: true, error });
    list();
    if (!error) readLater();
  });
  if (known.chosen) showAdjustments();
}

const newest = (name) => known.periods.filter(({ totals }) => totals[name]).slice(0, NEWEST).map((period) => period.name);

function readLater() {
  const { name } = aggregate();
  const periods = newest(name);
  paceLater(JSON.stringify([name, periods, state.adjusted, known.outages]), async (isWanted) => {
    for (const period of periods) {
      const answer = await askRows(`v1/${name}`, [["period", period], ["adjustments", "true"], ["limit", 1]]);
      if (!isWanted()) return;
      known.later.set(JSON.stringify([name, period]), answer);
      list();
    }
  });
}

// The sums that have changed, or else the count.
function changeOf({ sum, count }, sums) {
  const changed = sums.filter((name) => Number(sum?.[name] ?? 0) !== 0);
  if (!changed.length) return `${count > 0 ? "+" : ""}${plural(count, "record")}`;
  return changed.map((name) => `${signed(sum[name])} ${visible(name)}`).join(", ");
}

// The page asks for only some rows, which is no fault of the period.
const hasDoubts = (doubts = []) => doubts.some((doubt) => doubt !== "cut");

function lacksOf({ doubts, rejects = {} }) {
  const open = Object.values(rejects).reduce((sum, count) => sum + count, 0);
  if (open) return `, ${plural(open, "open reject")}`;
  return hasDoubts(doubts) ? ", incomplete" : "";
}

function laterCell(name, period, sums) {
  const answer = known.later.get(JSON.stringify([name, period]));
  if (!answer && known.error) return "unknown";
  if (!answer) return newest(name).includes(period) ? LOADING : link("show", () => choose(period), [period, "later"]);
  const changes = answer.totals?.adjustments;
  const text = !changes ? "unknown" : `${changes.rows ? `${changeOf(changes, sums)} in ${plural(changes.rows, "row")}` : "none"}${lacksOf(answer)}`;
  return { node: element("span", { className: text === "none" ? "" : "warn", title: visible(answer.error ?? ""), textContent: text }), text };
}

// Statements of earlier releases have no parts.
function partLines({ audit, verdict }) {
  if (!verdict) return audit?.unproven ?? [];
  return Object.entries(verdict).map(([name, { evidence, doubts }]) => `${name}: ${evidence || doubts.map(({ problem }) => problem).join("; ")}`);
}

function auditCell(period) {
  const { proven, audit, accepted } = period;
  const text = visible([proven ? "proven" : "not proven", ...accepted.map((code) => `accepted ${code}`)].join(", "));
  const title = [audit?.verdict ?? "", ...partLines(period)].map(visible).join("\n");
  return { node: element("span", { className: proven ? "ok" : "warn", title, textContent: text }), text };
}

function downloadCell(name, period) {
  const button = (kind) => link(kind, () => {
    save(name, [["period", period], ["adjustments", kind === "adjustments"]], `${name}-${period}-${kind}`, "period-saved");
  }, [period, kind], `Download the ${kind} of ${visible(period)} as CSV`).node;
  return { node: element("span", {}, button("statement"), " · ", button("adjustments")), text: JSON.stringify([name, period]) };
}

function list() {
  const { name } = aggregate();
  const sums = sumsIn(known.periods.map(({ totals }) => totals[name]));
  show("periods", ["period", "covers", "audit", ...numberHeads(sums), "adjustments", "download"], known.periods.map((period) => ({
    cells: [
      link(visible(period.name), () => choose(period.name), period.name, "List its adjustments"),
      rangeName(period.from, period.to), auditCell(period), ...numbers(period.totals[name], sums),
      ...(period.totals[name] ? [laterCell(name, period.name, sums), downloadCell(name, period.name)] : [`it lacks ${name}`, ""]),
    ],
  })), known.error ?? (known.isRead ? "None yet. The command “surecount close” freezes a period for billing." : LOADING));
  find("periods-note").textContent = known.periods.length
    ? known.error ?? `The aggregate ${name}, in ${shownZone()}. A statement never changes; adjustments came after it.` : "";
}

function choose(period) {
  known.chosen = period;
  find("period").parentElement.hidden = false;
  find("period-title").focus();
  showAdjustments();
}

function showAdjustments() {
  const [{ name }, period] = [aggregate(), known.chosen];
  const subject = JSON.stringify([name, period, zone(), state.adjusted]);
  paceOne(subject, async (isWanted) => {
    if (known.read !== subject) fill({ rows: [], error: LOADING });
    known.read = subject;
    const answer = await askRows(`v1/${name}`, [["period", period], ["adjustments", "true"], ["limit", ROWS]]);
    if (isWanted()) fill(answer);
  });
}

function fill({ rows, totals, notes = [], complete, doubts, error }) {
  find("period-title").textContent = `Since ${visible(known.chosen)} was closed`;
  const closedAt = known.periods.find(({ name }) => name === known.chosen)?.closed_at;
  const [sums, keys] = [sumsIn(Object.values(totals ?? {})), Object.keys(rows[0]?.key ?? {})];
  show("period", ["total", ...numberHeads(sums)], totals ? [
    { cells: ["statement", ...numbers(totals.statement, sums)] },
    { className: "uncounted", cells: ["adjustments", ...numbers(totals.adjustments, sums).map(signed)] },
    { cells: [totals.now ? "now" : "now: unknown", ...numbers(totals.now, sums)] },
  ] : [], error);
  show("adjustments", [`window (${shownZone()})`, ...keys.map((name) => ` ${name}`), "cause", "written", ...numberHeads(sums)], rows.map((row) => ({
    cells: [
      startName(aggregate(), row), ...keys.map((name) => shortened(keyText(row.key[name]))),
      row.adjustment ? `${row.adjustment.id}: ${row.adjustment.reason}` : "late records", localTime(row.at), ...numbers(row, sums).map(signed),
    ],
  })), complete ? "Nothing has changed." : "");
  find("period-notes").classList.toggle("fail", hasDoubts(doubts));
  find("period-notes").textContent = visible([
    totals && `Closed at ${localTime(closedAt)}, and read at ${localTime(iso(Date.now()))} ${shownZone()}.`,
    ...notes.map(sentence),
  ].filter(Boolean).join(" "));
}
