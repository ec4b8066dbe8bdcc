// The page of `surecount view --listen`. It asks the same HTTP API as everybody, again and again.
import { ask, askRows, keyParameter, paced, save, takeToken } from "./api.js";
import { draw } from "./chart.js";
import { localTime, setZone, shownZone } from "./clock.js";
import { choose, goTo, keyCells, showKey } from "./key.js";
import { keyName, topTitle } from "./key_names.js";
import { COUNT, cellOf, marksIn, measuresOf } from "./measures.js";
import { outageIn, plain, withoutDatabase } from "./outages.js";
import { showPeriods } from "./periods.js";
import { aggregate, areMonths, keyHeads, measure, measureCells, measureHeads, question, range, spanMs, startName, state, withOpen, zone } from "./question.js";
import { canExplain, explain, followRecords, windowCell } from "./records.js";
import { LOADING, PARTIAL, element, find, isPartial, iso, keyText, marked, number, plural, say, shortened, show, signed, visible } from "./show.js";
import { showSoFar } from "./so_far.js";

const EVERY_MS = 5000;
const STALE_S = 30;
const MOST_POINTS = 2000;
const TABLES = ["so-far", "series-table", "top"];
const paceTop = paced(20);

// A distinct count has no total over keys, so its bars are those of the chosen key.
async function showSeries() {
  const [one, asked, span, shown, chosen] = [aggregate(), question(), find("span").value, measure(), state.key];
  const key = shown.isMergeable ? [] : chosen ?? [];
  const { rows, covers, next, error } = await askRows(`v1/${one.name}`, [...key.map(keyParameter), ...withOpen(one), ["group_by", span], ["limit", MOST_POINTS], ...range()]);
  if (asked !== question() || (!shown.isMergeable && chosen !== state.key)) return;
  const withLate = shown === COUNT && rows.some((row) => row.late);
  find("series").setAttribute("aria-label", `Bars: ${shown.text} of ${one.name} for each ${span}. The table below has the numbers.`);
  const areWindows = span === "window";
  const nameOf = (row) => startName(one, row, span);
  const onClick = areWindows && canExplain(one) ? (row) => explain(one, key, row) : null;
  draw(rows, { measure: shown, spanMs: spanMs(), withLate, onClick, areMonths: areMonths(one, span), nameOf });
  find("series").ariaBusy = "false";
  // Unless a first day is chosen, nothing is said of the time before the first bar.
  const covered = { ...covers, ...(rows.length && !find("first").value && rows[0].start > covers.from && { from: rows[0].start }) };
  const bounds = ["from", "to"].filter((name) => covered[name]).map((name) => `${name} ${localTime(covered[name])}`).join(" ");
  find("covers").textContent = error ?? [
    key.length && `Only the ${keyName(one)} ${key.map(([, value]) => shortened(keyText(value))).join(", ")}.`,
    bounds && `Covers the time ${bounds} ${shownZone()}.`,
    rows.some((row) => row.open) && "A pale bar is still open.",
    !rows.length && "It has no windows.",
    next && `Only the first ${number(MOST_POINTS)} bars are shown: choose fewer days or longer bars.`,
    rows.some(isPartial) && `${PARTIAL} The table marks these bars.`,
    marksIn(rows, [shown]),
  ].filter(Boolean).join(" ");
  find("covers").classList.toggle("fail", Boolean(error || next));
  show("series-table", [`start (${shownZone()})`, `#${shown.text}`, "#records changed since the result"],
    [...rows].reverse().map((row) => ({ cells: [areWindows ? windowCell(one, key, row) : marked(row, nameOf(row)), cellOf(row, shown), signed(row.late)] })), "No windows");
}

// The boxes that answer the question say this in place of their numbers.
function sayInBoxes(text) {
  say(TABLES, text);
  find("series").ariaBusy = "true";
  find("covers").textContent = text;
  find("covers").classList.remove("fail");
  for (const id of ["so-far-total", "so-far-note", "top-marks"]) find(id).replaceChildren();
}

// Each key and bar of the time that is shown, without open windows.
function download() {
  const [one, span] = [aggregate(), find("span").value];
  const groups = span === "window" ? [] : [...one.key, span].map((name) => ["group_by", name]);
  save(one.name, [...groups, ...range()], one.name, "downloaded");
}

// This reads each key of the time, which may take long. So the table says when it is older than the others.
async function showTop() {
  if (!aggregate().key.length) return;
  const isNew = await paceTop(question() + state.adjusted, readTop);
  find("top-age").hidden = isNew || find("top-age").dataset.version === state.asOf.version;
}

async function readTop(isWanted) {
  const [one, { version }] = [aggregate(), state.asOf];
  // Only single windows have a distinct count to sort by.
  const isByWindow = !measure().isMergeable;
  const groups = isByWindow ? [] : one.key.map((field) => ["group_by", field]);
  const heads = [...keyHeads(one), ...(isByWindow ? [`window (${shownZone()})`] : []), ...measureHeads(one)];
  const { rows, error } = await askRows(`v1/${one.name}`, [...groups, ["order", `-${measure().id}`], ["limit", "10"], ...range()]);
  if (!isWanted()) return;
  const cells = (row) => [...keyCells(one, row), ...(isByWindow ? [startName(one, row)] : []), ...measureCells(one, row)];
  show("top", heads, rows.map((row) => ({ cells: cells(row) })), error ?? "No windows");
  find("top-marks").textContent = `${isByWindow ? "Of" : "Totals of"} the chart's closed windows. ${marksIn(rows, measuresOf(one))}`;
  find("top-age").textContent = `As of ${localTime(iso(Date.now()))} ${shownZone()}.`;
  find("top-age").dataset.version = version;
}

// What is wrong with the numbers themselves, whatever the last checks have found.
function problemsOf(about) {
  if (about.error) return [withoutDatabase(about.error)];
  const asOf = about.as_of;
  const failures = [about.health?.error, ...(about.health?.checks ?? []).map((one) => one.told)];
  const outage = failures.map(outageIn).find(Boolean);
  const isStale = asOf.age_s == null || asOf.age_s > STALE_S;
  return [
    outage ?? (isStale && "These numbers are not current."),
    asOf.missing && `The database lacks ${plural(asOf.missing, "record")}.`,
    asOf.incomplete_until && `Windows until ${localTime(asOf.incomplete_until)} may be incomplete: Kafka had deleted records.`,
    about.health?.audit?.state === "fail" && "The audit has found differences.",
    ...(about.health?.jobs ?? []).filter((job) => job.state !== "RUNNING")
      .map((job) => `The job ${job.name} is ${job.state}: newer input is not counted.`),
  ].filter(Boolean);
}

function showState(about) {
  const asOf = about.as_of ?? {};
  const closed = asOf.watermark ? `Windows are closed up to event time ${localTime(asOf.watermark)} ${shownZone()}.` : "No window is closed.";
  find("state").textContent = about.error ? "" : [
    asOf.complete_until ? `${closed} Results were read at ${localTime(asOf.complete_until)} ${shownZone()}.` : "The database is being filled.",
    asOf.store === "alternate" && "The alternate store answers.",
    !about.health?.jobs && "Whether the job runs is unknown.",
  ].filter(Boolean).join(" ");
  complain(problemsOf(about).join(" "));
}

const mark = (state, isGood) => ({ node: element("span", { className: isGood ? "ok" : ["warn", "unknown"].includes(state) ? "warn" : "fail", textContent: state }), text: state });

// The record as it was sent, below where and when.
function sampleOf({ topic, partition, offset, when, detail, value }) {
  const place = [topic && `${topic}:${partition}:${offset}`, /Z$/.test(when) && !Number.isNaN(Date.parse(when)) && `${localTime(when)} ${shownZone()}`, detail].filter(Boolean).join(" · ");
  const text = typeof value === "string" ? value : value?.base64 ? `not UTF-8; in Base64: ${value.base64}` : "";
  return element("div", {}, element("p", { className: "note", textContent: visible(place) }), element("pre", { textContent: visible(text || "(empty)") }));
}

function showBooks(about) {
  const books = about.books ?? [];
  const of = (topic, name) => books.find((row) => row.topic === topic && row.name === name)?.records ?? 0;
  const rejects = books.filter((row) => row.topic === "rejects").sort((a, b) => b.records - a.records);
  const rejected = rejects.reduce((sum, row) => sum + row.records, 0);
  const voided = (name) => books.find((row) => row.topic === "corrections" && row.name === name)?.voided ?? 0;
  const hasVoids = books.some((row) => row.voided);
  show("books", ["aggregate", "#results", "#corrections", ...(hasVoids ? ["#voided"] : []), "#rejected"], about.aggregates.map(({ name }) =>
    ({ cells: [name, of("results", name), of("corrections", name), ...(hasVoids ? [voided(name)] : []), rejected] })));
  find("books-adjusted").hidden = !books.some((row) => row.adjusted || row.voided);
  const open = about.health?.open_rejects;
  find("open-rejects").textContent = !rejects.length ? "" : open ? `In no number: ${open.told}.` : "It is not known how many are open.";
  show("rejects", ["reason", "#records", "#open", "newest"], rejects.map((row) => {
    const samples = element("details", {}, element("summary", { textContent: visible(row.samples[0]?.detail || "sample") }),
      ...row.samples.slice(0, 3).map(sampleOf));
    samples.dataset.id = row.name;
    return { cells: [row.name, row.records, open ? open.by_reason[row.name] ?? 0 : "", { node: samples, text: JSON.stringify([row.samples, shownZone()]) }] };
  }), "No rejects");
}

// Without an answer, `health` has only an error, so that nothing stays green.
function showHealth(health, problems) {
  const error = plain(health.error);
  show("jobs", ["job", "state", "#records/s", "#waiting", "#checkpoint", "#restarts"], (health.jobs ?? []).map((job) => ({
    cells: [job.name, mark(job.state, job.state === "RUNNING"), job.rate, job.waiting, job.checkpoint_age_s == null ? "" : `${job.checkpoint_age_s} s ago`, job.restarts],
  })), error);
  show("pathways", ["pathway", "state", `newest event (${shownZone()})`], (health.pathways ?? []).map((one) => ({ cells: [one.name, outageIn(one.state) ? "its Kafka does not answer" : one.state, localTime(one.newest)] })), error);
  // The checks that an outage prevents are one row.
  const prevented = (health.checks ?? []).filter((one) => outageIn(one.told));
  const outages = [...new Set(prevented.map((one) => outageIn(one.told)))];
  const checks = [
    ...problems.filter((told) => !outages.includes(told)).map((told) => ({ id: "these numbers", state: "warn", told })),
    ...(health.audit && health.audit.state !== "ok" ? [{ id: "audit", ...health.audit }] : []),
    ...(health.checks?.filter((one) => !prevented.includes(one)) ?? [{ id: "all checks", state: "unknown", told: error }]),
    ...(prevented.length ? [{ id: plural(prevented.length, "check"), state: "unknown", told: outages.join(" ") }] : []),
  ];
  const hasFailed = checks.some((one) => ["fail", "broken"].includes(one.state));
  let notOk = `${plural(checks.length, "check")} ${checks.length === 1 ? "is" : "are"} not ok.`;
  if (prevented.length) notOk = "Not all checks can run during the outage.";
  if (!health.checks) notOk = `Unknown. ${error}`;
  find("health-verdict").textContent = checks.length ? notOk : `All checks are ok. ${health.audit?.told ?? ""}`;
  find("health-verdict").className = hasFailed ? "fail" : checks.length ? "warn" : "ok";
  find("health-details").hidden = !checks.length;
  show("health", ["check", "state", "what it found"], checks.map((one) => ({ cells: [one.id, mark(one.state, false), one.told] })), "");
}

function fillChoices(about) {
  const former = about.former_aggregates ?? state.aggregates.filter((one) => one.isFormer);
  const aggregates = [...about.aggregates, ...former.map((one) => ({ ...one, isFormer: true }))];
  const shape = (list) => JSON.stringify(list.map((one) => ({ ...one, end: null })));
  const [longestRunning] = aggregates.filter((one) => one.running_ms).sort((a, b) => b.window_ms - a.window_ms);
  const [isSame, chosen] = [shape(aggregates) === shape(state.aggregates), find("aggregate").value || longestRunning?.name];
  state.aggregates = aggregates;
  if (isSame) return;
  find("aggregate").replaceChildren(...aggregates.map(({ name, isFormer }) =>
    element("option", { value: name, selected: name === chosen, textContent: isFormer ? `${name} (former)` : name })));
  fillAggregate();
}

function fillAggregate() {
  const one = aggregate();
  const columns = [COUNT, ...measuresOf(one)].filter(({ isNumber }) => isNumber);
  const billed = columns.find(({ kind }) => kind === "sum") ?? COUNT;
  find("column").replaceChildren(...columns.map(({ id, text }) => element("option", { value: id, textContent: text, selected: id === billed.id })));
  find("zone").value = find("zone").placeholder = one.zone;
  fillZone();
  for (const id of ["so-far", "top", "history"]) find(id).parentElement.classList.toggle("wide", measuresOf(one).length > 3);
  const inputs = one.key.map((name) => element("label", {}, visible(name), element("input", { name, autocomplete: "off" })));
  find("key").replaceChildren(...inputs, ...(inputs.length ? [element("button", { textContent: "Show" })] : []));
  // An aggregate without a key has one row for each window, and nothing to choose.
  find("top").parentElement.hidden = !inputs.length;
  find("top-title").textContent = topTitle(one);
  find("key-title").textContent = inputs.length ? `One ${keyName(one)}` : "Windows";
  find("so-far").parentElement.hidden = !one.running_ms;
  sayInBoxes(LOADING);
  state.key = inputs.length ? null : [];
  find("series").parentElement.classList.toggle("wide", !one.running_ms || measuresOf(one).length > 3);
  goTo([]);
}

// Bars that would cut windows cannot be chosen, nor those that the API would take for a key field.
// In another zone, the view says whether they fit.
function fillZone() {
  const one = aggregate();
  state.zone = find("zone").value.trim() || one.zone;
  setZone(zone());
  for (const option of find("span").options) {
    option.disabled = (zone() === one.zone && !one.spans.includes(option.value)) || one.key.includes(option.value);
  }
  if (find("span").selectedOptions[0].disabled) find("span").value = "window";
}

// Screen readers read a problem aloud, so it only changes when there is another one.
function complain(text) {
  if (find("problem").textContent !== text) find("problem").textContent = text;
}

async function refresh() {
  let about;
  try {
    about = await ask("v1");
  } catch (error) {
    showHealth({ error: error.message }, []);
    if (find("series").ariaBusy === "true") sayInBoxes(error.message);
    return complain(error.message);
  }
  document.title = `${about.pipeline} – surecount`;
  find("pipeline").textContent = about.pipeline;
  find("main").hidden = false;
  find("login").hidden = true;
  state.asOf = about.as_of ?? state.asOf;
  state.adjusted = JSON.stringify((about.books ?? []).filter((row) => row.adjusted || row.voided).map((row) => [row.adjusted, row.voided]));
  state.explains = about.explain;
  fillChoices(about); // first, as it sets the zone
  showHealth(about.health ?? { error: "Start the view with --flink, or beside a local stack, to see this." }, problemsOf(about));
  showState(about);
  showBooks(about);
  showPeriods();
  if (!about.as_of) return sayInBoxes(problemsOf(about)[0]);
  await Promise.all([showSoFar(), showSeries(), showTop(), showKey(), followRecords()]);
}

async function follow() {
  try {
    if (!document.hidden) await refresh();
  } finally {
    setTimeout(follow, Math.min(EVERY_MS, Math.max(1000, aggregate()?.running_ms ?? EVERY_MS)));
  }
}

find("question").addEventListener("change", (event) => {
  if (event.target.id === "aggregate") fillAggregate();
  if (event.target.id === "zone") fillZone();
  if (!["aggregate", "column"].includes(event.target.id)) goTo([]);
  sayInBoxes(LOADING);
  refresh();
});
find("question").addEventListener("submit", (event) => event.preventDefault());
// A field stands for null while it shows that placeholder.
find("key").addEventListener("input", (event) => { event.target.placeholder = ""; });
find("key").addEventListener("submit", (event) => {
  event.preventDefault();
  choose([...event.target.querySelectorAll("input")].map((input) => [input.name, input.placeholder ? null : input.value]));
});
find("key").addEventListener("chosen", () => measure().isMergeable || showSeries());
find("login").addEventListener("submit", (event) => {
  event.preventDefault();
  sessionStorage.setItem("token", find("token").value);
  refresh();
});
find("zones").append(...["UTC", ...Intl.supportedValuesOf("timeZone")].map((value) => element("option", { value })));
find("download").addEventListener("click", download);
// A hidden page asks nothing, so what it last knew about health may be old.
document.addEventListener("visibilitychange", () => {
  if (document.hidden) return showHealth({ error: "The page was hidden." }, []);
  refresh();
});
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", refresh);
addEventListener("hashchange", () => takeToken() && refresh());
takeToken();
follow();
