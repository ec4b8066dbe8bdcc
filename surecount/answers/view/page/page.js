// The page of `surecount view --listen`. It asks the same HTTP API as everybody, again and again.
// It has two views: the overview, and one key, such as a customer. The address says which.
import { chosen, onMove } from "./address.js";
import { ask } from "./api.js";
import { showBooks } from "./books.js";
import { showChooser } from "./chooser.js";
import { setZone } from "./clock.js";
import { showCustomer } from "./customer.js";
import { forgetDownloads } from "./downloads.js";
import { complain, problemsOf, showHealth, showState } from "./health.js";
import { keyTitle } from "./key_names.js";
import { onLogin, showLoggedIn, showLogout, takeToken } from "./login.js";
import { measuresOf } from "./measures.js";
import { showPeriods } from "./periods.js";
import { leadTo } from "./place.js";
import { aggregate, chosenAggregate, key, problem, state, zone } from "./question.js";
import { showRecords } from "./records.js";
import { showSearch } from "./search.js";
import { showSeries } from "./series.js";
import { find } from "./show.js";
import { showSoFar } from "./so_far.js";
import { showTop } from "./top.js";
import { showWindows } from "./windows.js";

const EVERY_MS = 5000;
// The last answer of /v1.
let about = null;

function remember(answer) {
  about = answer;
  const former = about.former_aggregates ?? state.aggregates.filter((one) => one.isFormer);
  state.aggregates = [...about.aggregates, ...former.map((one) => ({ ...one, isFormer: true }))];
  state.asOf = about.as_of ?? state.asOf;
  state.adjusted = JSON.stringify((about.books ?? []).filter((row) => row.adjusted || row.voided).map((row) => [row.adjusted, row.voided]));
  const late = (about.books ?? []).filter((row) => row.topic !== "results").map((row) => row.records);
  state.late = JSON.stringify([late, about.health?.open_rejects?.by_reason]);
  state.explains = about.explain;
  setZone(zone());
}

// Shows what the address asks for. `hasMoved` tells that the address is new.
function showAnswers(hasMoved) {
  setZone(zone());
  document.title = [keyTitle(key()), about.pipeline, "surecount"].filter(Boolean).join(" – ");
  find("main").classList.toggle("one-key", key().length > 0);
  find("main").classList.toggle("many-measures", measuresOf(aggregate()).length > 3);
  showChooser(hasMoved);
  showSearch(hasMoved);
  showPeriods();
  const noDatabase = about.as_of ? "" : problemsOf(about)[0];
  const obstacle = noDatabase || problem();
  return Promise.all([showSoFar(noDatabase), showSeries(obstacle), showTop(obstacle), showWindows(obstacle), ...showCustomer(obstacle), showRecords()]);
}

async function refresh() {
  const isFirst = !about;
  try {
    remember(await ask("v1"));
  } catch (error) {
    showHealth({ error: error.message }, []);
    return complain(error.message);
  } finally {
    showLogout();
  }
  find("pipeline").textContent = about.pipeline;
  showLoggedIn();
  showHealth(about.health ?? { error: "Start the view with --flink, or beside a local stack, to see this." }, problemsOf(about));
  showState(about);
  showBooks(about);
  if (about.as_of) forgetDownloads();
  // A link in a ticket opens at what it is about.
  if (isFirst && (chosen("records") || chosen("period"))) leadTo(chosen("records") ? "records-title" : "period-title");
  return showAnswers(isFirst);
}

async function follow() {
  try {
    if (!document.hidden) await refresh();
  } finally {
    setTimeout(follow, Math.min(EVERY_MS, Math.max(1000, (about && chosenAggregate().running_ms) ?? EVERY_MS)));
  }
}

onMove(() => {
  if (!about) return;
  forgetDownloads({ all: true });
  showAnswers(true);
});
onLogin(refresh);
// A hidden page asks nothing, so what it last knew about health may be old.
document.addEventListener("visibilitychange", () => {
  if (document.hidden) return showHealth({ error: "The page was hidden." }, []);
  refresh();
});
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", refresh);
takeToken();
follow();
