// What is wrong: the sentences at the top, the checks, the jobs and the pathways.
import { duration, localTime, shownZone } from "./clock.js";
import { outageIn, plain, withoutDatabase } from "./outages.js";
import { element, find, plural, show } from "./show.js";

const STALE_S = 30;

// What is wrong with the numbers themselves, whatever the last checks have found.
export function problemsOf(about) {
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

export function showState(about) {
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

// Without an answer, `health` has only an error, so that nothing stays green.
export function showHealth(health, problems) {
  const error = plain(health.error);
  show("jobs", ["job", "state", "#records/s", "#waiting", "#checkpoint", "#restarts"], (health.jobs ?? []).map((job) => ({
    cells: [job.name, mark(job.state, job.state === "RUNNING"), job.rate, job.waiting, job.checkpoint_age_s == null ? "" : `${duration(job.checkpoint_age_s * 1000)} ago`, job.restarts],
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

// Screen readers read a problem aloud, so it only changes when there is another one.
export function complain(text) {
  if (find("problem").textContent !== text) find("problem").textContent = text;
}
