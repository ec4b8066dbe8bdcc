// The boxes that answer the question. Each has a table, a note with the time that it covers, and a download.
import { paced } from "./api.js";
import { offer } from "./downloads.js";
import { question, state } from "./question.js";
import { LOADING, element, find, show } from "./show.js";

// Adds the note and the download to the section of the table `id`.
export function equip(id, download = "Download CSV") {
  const button = element("button", { id: `${id}-download`, type: "button", className: "link download", textContent: download, hidden: true });
  const failed = element("p", { id: `${id}-failed`, className: "note fail", role: "status" });
  find(id).closest("section").append(element("p", { id: `${id}-note`, className: "note" }), button, failed);
}

export const sectionOf = (id) => find(id).closest("section");

export function note(id, ...sentences) {
  find(`${id}-note`).textContent = sentences.filter(Boolean).join(" ");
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
  return (obstacle = "") => {
    const subject = obstacle || subjectOf();
    if (subject !== shown) {
      sayInBox(id, obstacle || LOADING);
      shown = subject;
      turn += 1;
    }
    const asked = turn;
    return obstacle ? false : pace(`${asked} ${state.adjusted}`, (isWanted) => read(() => isWanted() && asked === turn));
  };
}
