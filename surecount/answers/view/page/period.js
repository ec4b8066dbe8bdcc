// One closed period: its adjustments, and why it is proven or not.
import { chosen } from "./address.js";
import { paced } from "./api.js";
import { inZone, localTime, shownZone } from "./clock.js";
import { boundsName, timeName } from "./covered.js";
import { keyTitle } from "./key_names.js";
import { keyCells } from "./links.js";
import { pageIn, showPages } from "./pages.js";
import { key, keyHeads, state } from "./question.js";
import { causeLink } from "./records.js";
import { LOADING, element, find, iso, sentence, show, signed, visible } from "./show.js";
import { askAdjustments, described, hasDoubts, known, numberHeads, numbers, stated, sumsIn } from "./statements.js";

const ROWS = 200;
const pace = paced(20);
let [shown, turn] = [null, 0];

export function showPeriod() {
  const period = stated() && known.periods.find(({ name }) => name === chosen("period"));
  const page = pageIn("period.page");
  const subject = period && JSON.stringify([stated(), period.name, key(), page]);
  find("period").parentElement.hidden = !period;
  if (subject !== shown) {
    [shown, turn] = [subject, turn + 1];
    find("adjustments").scrollTop = 0;
    if (period) showProof(period);
    if (period) fill(period, { rows: [], error: LOADING });
  }
  if (!period) return;
  pace(`${turn} ${state.adjusted}`, async (isWanted) => {
    const answer = await readPage(period.name, page);
    if (isWanted() && subject === shown) fill(period, answer);
    return answer;
  }, state.late);
}

// A page begins where the one before it ends.
async function readPage(period, page) {
  let answer = await askAdjustments(period, ["limit", ROWS]);
  for (let at = 1; at < page && !answer.error; at += 1) {
    if (!answer.next) return { ...answer, rows: [] };
    answer = await askAdjustments(period, ["limit", ROWS], ["after", answer.next]);
  }
  return answer;
}

// Statements of earlier releases have no parts.
function showProof({ name, proven, audit, verdict }) {
  const lineOf = (line) => element("div", { textContent: visible(sentence(line.trim())) });
  const entry = (term, text, className = "") => [element("dt", { textContent: visible(term) }), element("dd", { className }, ...text.split("\n").map(lineOf))];
  const parts = Object.entries(verdict ?? {}).flatMap(([part, { evidence, doubts }]) =>
    (evidence ? entry(part, evidence) : entry(part, doubts.map(({ problem }) => problem).join("; "), "warn")));
  find("proof-title").textContent = `Why ${visible(name)} is ${proven ? "proven" : "not proven"}`;
  find("proof-note").textContent = "A period is proven if each part has evidence, such as a second count that equals the statement.";
  find("proof").replaceChildren(...parts, ...(verdict ? [] : (audit?.unproven ?? []).flatMap((line) => entry("doubt", line, "warn"))),
    ...(audit?.verdict ? entry("books", audit.verdict) : []));
}

const fill = (period, answer) => inZone(period.zone, () => {
  const { rows, totals, notes = [], doubts, error } = answer;
  const one = described(stated());
  const [sums, fields] = [sumsIn(Object.values(totals ?? {})), Object.keys(rows[0]?.key ?? {})];
  find("period-title").textContent = `Since ${visible(period.name)} was closed`;
  show("period", ["total", ...numberHeads(sums)], totals ? [
    { cells: ["statement", ...numbers(totals.statement, sums)] },
    { className: "uncounted", cells: ["adjustments", ...numbers(totals.adjustments, sums).map(signed)] },
    { cells: [totals.now ? "now" : "now: unknown", ...numbers(totals.now, sums)] },
  ] : [], error);
  show("adjustments", [`window (${shownZone()})`, ...keyHeads(fields), "cause", "written", ...numberHeads(sums)], rows.map((row) => ({
    cells: [
      timeName(one, row), ...keyCells(fields, { key: row.key }),
      causeLink(row.adjustment ? `${row.adjustment.id}: ${row.adjustment.reason}` : "late records", one, row),
      localTime(row.at), ...numbers(row, sums).map(signed),
    ],
  })), totals?.adjustments.rows === 0 && !hasDoubts(doubts) ? "Nothing has changed." : "");
  const skipped = totals ? (pageIn("period.page") - 1) * ROWS : 0;
  showPages("period", "Adjustments", { skipped, shown: rows.length, more: Math.max(0, (totals?.adjustments.rows ?? 0) - skipped - rows.length) });
  find("period-notes").classList.toggle("fail", hasDoubts(doubts));
  find("period-notes").textContent = visible([
    `Covers ${boundsName(period)} (${shownZone()})${key().length ? `, only the ${keyTitle(key())}` : ""}.`,
    totals && `Closed at ${localTime(period.closed_at)}, and read at ${localTime(iso(Date.now()))}.`,
    ...notes.map(sentence),
  ].filter(Boolean).join(" "));
});
