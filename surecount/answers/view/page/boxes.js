// The boxes that answer the question. Each has a table, a note with the time that it covers, and a download.
import { paced } from "./api.js";
import { localTime, shownZone } from "./clock.js";
import { offer } from "./downloads.js";
import { question, state } from "./question.js";
import { LOADING, element, find, iso, show } from "./show.js";

const CURRENT_MS = 12000;
const BRIEF_MS = 2000;

// Adds the note and the download to the section of the table `id`.
export function equip(id) {
  const button = element("button", { id: `${id}-download`, type: "button", className: "link download", textContent: "Download all as CSV", hidden: true });
  const age = element("p", { id: `${id}-age`, className: "note warn" });
  const saved = element("p", { id: `${id}-saved`, className: "note", role: "status" });
  find(id).closest("section").append(element("p", { id: `${id}-note`, className: "note" }), age, button, saved);
}

export const sectionOf = (id) => find(id).closest("section");

export function note(id, ...sentences) {
  find(`${id}-note`).textContent = sentences.filter(Boolean).join(" ");
}

// The top of the page has the present time. So a box whose paced answers are older says when it has read them.
export function showAge(id, ...paces) {
  const readAt = Math.min(...paces.map((pace) => pace.readAt() ?? Infinity));
  find(`${id}-age`).textContent = Date.now() - readAt > CURRENT_MS ? `As of ${localTime(iso(readAt))} ${shownZone()}.` : "";
}

// A sentence in place of the numbers.
export function sayInBox(id, text) {
  show(id, [], [], text);
  note(id);
  offer(id, null);
}

// Makes the function that keeps a box current. `read` gets a function that tells whether its answer is still wanted,
// and returns the answer. The box never shows the numbers of an earlier question.
export function following(id, factor, read, subjectOf = question) {
  const pace = paced(factor);
  let [shown, turn] = [null, 0];
  return async (obstacle = "") => {
    const subject = obstacle || subjectOf();
    if (subject !== shown) {
      sayInBox(id, obstacle || LOADING);
      shown = subject;
      turn += 1;
    }
    const asked = turn;
    if (obstacle) return showAge(id);
    const reading = pace(`${asked} ${state.adjusted}`, (isWanted) => read(() => isWanted() && asked === turn));
    await Promise.race([reading, new Promise((resolve) => setTimeout(resolve, BRIEF_MS))]);
    // A slow answer holds up neither the other boxes nor the top of the page.
    if (asked === turn) showAge(id, pace);
    reading.then(() => asked === turn && showAge(id, pace));
  };
}
