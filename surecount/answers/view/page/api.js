// Requests to the view's HTTP API.
import { askForToken, authorization, token } from "./login.js";
import { unavailable } from "./outages.js";

const SILENT_MS = 30000;
const etags = new Map();

// Sums may have more digits than a JavaScript number, so long integers stay texts.
const parse = (text) => JSON.parse(text.replace(/"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*/g,
  (part) => (/^-?\d{16,}$/.test(part) ? `"${part}"` : part)));

export const keyParameter = ([name, value]) => ["key", value === null ? JSON.stringify({ [name]: null }) : `${name}=${value}`];

// Returns an answer that is no error. An error `isLasting` if the question is to blame, and not an outage.
export async function get(url, more = {}) {
  const sent = token();
  const headers = { ...authorization(sent), ...more };
  const answer = await fetch(url, { headers, cache: "no-store", signal: AbortSignal.timeout(SILENT_MS) }).catch(() => {
    throw new Error("The view does not answer. These numbers are not current.");
  });
  if (answer.ok || answer.status === 304) return answer;
  if (answer.status === 401) {
    askForToken(sent);
    throw new Error("Log in again.");
  }
  const content = await answer.json().catch(() => ({ error: `The view answers with status ${answer.status}.` }));
  const outage = answer.status === 503 ? unavailable(content.error) : null;
  const isLasting = [400, 403, 409].includes(answer.status) || /^ask for a shorter time/.test(content.hint);
  throw Object.assign(new Error(outage ?? [content.error, content.hint].filter(Boolean).join(" – ")), { isLasting });
}

export async function ask(path, parameters = []) {
  const url = `${path}?${new URLSearchParams(parameters)}`;
  const known = etags.get(url);
  const answer = await get(url, known && { "If-None-Match": known.etag });
  if (answer.status === 304) return known.content;
  const content = parse(await answer.text());
  if (answer.headers.has("ETag")) {
    if (etags.size > 100) etags.clear();
    etags.set(url, { etag: answer.headers.get("ETag"), content });
  }
  return content;
}

// Like ask, but a failure is an answer without rows. If it `isPassing`, the question is worth asking again.
// `covers` also has the times before which windows are deleted, and may be incomplete.
export const askRows = (path, parameters) => ask(path, parameters)
  .then((answer) => ({ ...answer, covers: { ...answer.covers, kept: answer.as_of?.kept_since, incomplete: answer.incomplete_before } }))
  .catch((failure) => ({ rows: [], covers: {}, error: failure.message, isPassing: !failure.isLasting }));

// The newest rows of a question. If older ones are left out, it `isCut`, and `covers` is of the rest.
export async function askNewest(one, asked, limit) {
  const parameters = [...asked, ["order", "-start"]];
  const answer = await askRows(`v1/${one.name}`, [...parameters, ["limit", limit + 1]]);
  if (answer.rows.length <= limit) return { ...answer, parameters, isCut: false };
  // Only some keys of the oldest window have come.
  const whole = answer.rows.filter(({ start }) => start !== answer.rows.at(-1).start);
  const rows = whole.length ? whole : answer.rows;
  const from = rows.at(-1).start;
  return { ...answer, rows, covers: { ...answer.covers, from }, parameters, isCut: true };
}

// Paces a costly question: the same subject is asked about again only after `factor` times as long as it took.
// If the `news` differ from those at its start, it is known to be outdated, and waits only as long as it took.
// `work` gets a function that tells whether its answer is still wanted. If it returns an answer with a passing error,
// it is asked again at the next chance, so that the error goes with the outage.
export function paced(factor) {
  let last = {};
  const pace = async (subject, work, news = "") => {
    const isSame = subject === last.subject;
    if (isSame && (last.isAsking || Date.now() < last.endedAt + last.tookMs * (news === last.news ? factor : 1))) return;
    const began = Date.now();
    const turn = last = { subject, news, isAsking: true, readAt: isSame ? last.readAt : null };
    let answer;
    try {
      answer = await work(() => last === turn);
    } finally {
      Object.assign(turn, { isAsking: false, readAt: began, endedAt: Date.now(), tookMs: answer?.isPassing ? 0 : Date.now() - began });
    }
  };
  // When the answer that is shown was asked for; null before the first one.
  pace.readAt = () => last.readAt ?? null;
  return pace;
}
