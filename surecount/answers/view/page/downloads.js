// Downloads. Each asks the question of the box that offers it.
import { get } from "./api.js";
import { element, find } from "./show.js";

const KEPT_MS = 30000;
const READING_MS = 5000;
// The elements that tell of a failed download, with the time after which a healthy view removes that.
const failures = new Map();

// `parts` are texts, and keys with their values.
function fileName(parts) {
  const texts = parts.flatMap((part) => (Array.isArray(part) ? part.map(([, value]) => String(value)) : part)).filter(Boolean);
  return `${[...new Set(texts)].join("-").replace(/[^\p{L}\p{N}_-]+/gu, "_").slice(0, 120)}.csv`;
}

// Saves a CSV file, or writes the error into the element `status`. A link could not send the token.
export async function save({ one, parameters, name }, status) {
  status.textContent = "";
  try {
    const answer = await get(`v1/${one.name}/csv?${new URLSearchParams(parameters)}`);
    const href = URL.createObjectURL(await answer.blob());
    element("a", { href, download: fileName(name) }).click();
    setTimeout(() => URL.revokeObjectURL(href), KEPT_MS);
  } catch (error) {
    status.textContent = `The download has failed. ${error.message}`;
    failures.set(status, error.isLasting ? Infinity : Date.now() + READING_MS);
  }
}

// Sets the file of the button BOX-download; null hides the button.
export function offer(box, file) {
  const button = find(`${box}-download`);
  button.hidden = !file;
  button.onclick = () => save(file, find(`${box}-failed`));
}

// Removes the errors that an outage has caused, or all.
export function forgetFailures({ all = false } = {}) {
  for (const [status, until] of failures) {
    if (!all && Date.now() < until) continue;
    status.textContent = "";
    failures.delete(status);
  }
}
