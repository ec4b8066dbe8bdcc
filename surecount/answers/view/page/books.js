// The books, and the rejects with their samples.
import { localTime, shownZone } from "./clock.js";
import { withoutDatabase } from "./outages.js";
import { element, find, show, visible } from "./show.js";

// The record as it was sent, below where and when.
function sampleOf({ topic, partition, offset, when, detail, value }) {
  const place = [topic && `${topic}:${partition}:${offset}`, /Z$/.test(when) && !Number.isNaN(Date.parse(when)) && `${localTime(when)} ${shownZone()}`, detail].filter(Boolean).join(" · ");
  const text = typeof value === "string" ? value : value?.base64 ? `not UTF-8; in Base64: ${value.base64}` : "";
  return element("div", {}, element("p", { className: "note", textContent: visible(place) }), element("pre", { textContent: visible(text || "(empty)") }));
}

export function showBooks(about) {
  if (about.error) { // books that cannot be read are not empty
    for (const id of ["books", "rejects"]) show(id, [], [], withoutDatabase(about.error));
    find("open-rejects").textContent = "";
    return;
  }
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
