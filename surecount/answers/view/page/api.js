// Requests to the view's HTTP API.
import { unavailable } from "./outages.js";
import { element, find } from "./show.js";

const SILENT_MS = 30000;
const etags = new Map();

// Sums may have more digits than a JavaScript number, so long integers stay texts.
const parse = (text) => JSON.parse(text.replace(/"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*/g,
  (token) => (/^-?\d{16,}$/.test(token) ? `"${token}"` : token)));

export const keyParameter = ([name, value]) => ["key", value === null ? JSON.stringify({ [name]: null }) : `${name}=${value}`];

// Keeps the token of the link that the view prints, and takes it out of the address. Tells whether there was one.
export function takeToken() {
  const token = new URLSearchParams(location.hash.slice(1)).get("token");
  if (token === null) return false;
  sessionStorage.setItem("token", token);
  history.replaceState(null, "", location.pathname + location.search);
  return true;
}

// Returns an answer that is no error.
async function get(url, more = {}) {
  const token = sessionStorage.getItem("token");
  const headers = { ...(token && { Authorization: `Bearer ${token}` }), ...more };
  const answer = await fetch(url, { headers, cache: "no-store", signal: AbortSignal.timeout(SILENT_MS) }).catch(() => {
    throw new Error("The view does not answer. These numbers are not current.");
  });
  if (answer.ok || answer.status === 304) return answer;
  if (answer.status === 401) {
    find("login").hidden = false;
    find("main").hidden = true;
  }
  const content = await answer.json().catch(() => ({ error: `The view answers with status ${answer.status}.` }));
  const outage = answer.status === 503 ? unavailable(content.error) : null;
  throw new Error(outage ?? [content.error, content.hint].filter(Boolean).join(" – "));
}

export async function ask(path, parameters = []) {
  const url = `${path}?${new URLSearchParams(parameters)}`;
  const known = etags.get(url);
  const answer = await get(url, known && { "If-None-Match": known.etag });
  if (answer.status === 304) return known.content;
  const content = parse(await answer.text());
  if (answer.headers.has("ETag")) {
    if (etags.size > 50) etags.clear();
    etags.set(url, { etag: answer.headers.get("ETag"), content });
  }
  return content;
}

// Like ask, but a failure is an answer without rows.
export const askRows = (path, parameters) => ask(path, parameters).catch((failure) => ({ rows: [], covers: {}, error: failure.message }));

// Saves a CSV file, or writes the error into the element `status`. A link could not send the token.
export async function save(aggregate, parameters, name, status) {
  find(status).textContent = "";
  try {
    const answer = await get(`v1/${aggregate}/csv?${new URLSearchParams(parameters)}`);
    const href = URL.createObjectURL(await answer.blob());
    element("a", { href, download: `${name}.csv` }).click();
    setTimeout(() => URL.revokeObjectURL(href), SILENT_MS);
  } catch (error) {
    find(status).textContent = error.message;
  }
}

// Paces a costly question: the same subject is asked about again only after `factor` times as long as it took.
// `work` gets a function that tells whether its answer is still wanted. The result tells whether it ran.
export function paced(factor) {
  let last = {};
  return async (subject, work) => {
    if (subject === last.subject && Date.now() < last.notBefore) return false;
    const [turn, began] = [last = { subject, notBefore: Infinity }, Date.now()];
    try {
      await work(() => last === turn);
    } finally {
      turn.notBefore = Date.now() + factor * (Date.now() - began);
    }
    return true;
  };
}
