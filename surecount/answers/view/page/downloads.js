// Downloads. A file has all rows of its question. Its name has its time, and the page says what it lacks.
import { get } from "./api.js";
import { coversNothing, coveredName, gapsOf } from "./covered.js";
import { element, find, sentence } from "./show.js";

const KEPT_MS = 30000;
const READING_MS = 5000;
// The elements that tell of a download, with the time after which a healthy view removes that.
const messages = new Map();

// `parts` are texts, and keys with their values. The end has the time, so a long key must not push it out.
function fileName(parts) {
  const texts = parts.flatMap((part) => (Array.isArray(part) ? part.map(([, value]) => String(value).slice(0, 40)) : part)).filter(Boolean);
  return `${[...new Set(texts)].join("-").replace(/[^\p{L}\p{N}_-]+/gu, "_")}.csv`;
}

function tell(status, text, className, until = Infinity) {
  Object.assign(status, { textContent: text, className: `note ${className}` });
  messages.set(status, until);
}

// The time of a file of windows as a part of its name, and the sentences about the windows that it lacks.
function timeOf(one, headers) {
  const covers = { from: headers.get("Covers-From"), to: headers.get("Covers-To") };
  const isNamed = (covers.from || covers.to) && !coversNothing(covers);
  return { time: isNamed && coveredName(one, covers).replace(/^the time /, ""), gaps: gapsOf(one, covers) };
}

// Saves a CSV file, and writes into the element `status` what it lacks. A link could not send the token.
// A file with its own `path` has its time in its `name`.
export async function save({ one, path, parameters, name }, status) {
  tell(status, "Preparing the file …", "");
  try {
    const answer = await get(`${path ?? `v1/${one.name}/csv`}?${new URLSearchParams([...parameters, ["spreadsheet", true]])}`);
    const { time, gaps = [] } = path ? {} : timeOf(one, answer.headers);
    const download = fileName([...name, time, answer.headers.has("Incomplete") && "incomplete"]);
    const href = URL.createObjectURL(await answer.blob());
    element("a", { href, download }).click();
    setTimeout(() => URL.revokeObjectURL(href), KEPT_MS);
    const lacks = [...gaps, ...(answer.headers.has("Notes") ? [sentence(answer.headers.get("Notes"))] : [])];
    tell(status, [`Saved ${download}.`, ...lacks].join(" "), lacks.length ? "warn" : "");
  } catch (error) {
    tell(status, `The download has failed. ${error.message}`, "fail", error.isLasting ? Infinity : Date.now() + READING_MS);
  }
}

// Sets the file of the button BOX-download; null hides the button.
export function offer(box, file) {
  const button = find(`${box}-download`);
  button.hidden = !file;
  button.onclick = () => save(file, find(`${box}-saved`));
}

// Removes the errors that an outage has caused, or all that was said of downloads.
export function forgetDownloads({ all = false } = {}) {
  for (const [status, until] of messages) {
    if (!all && Date.now() < until) continue;
    status.textContent = "";
    messages.delete(status);
  }
}
