// The bars of the page.
import { local, shownZone } from "./clock.js";
import { textOf, valueOf } from "./measures.js";
import { find, signed } from "./show.js";

const HEIGHT = 240;
const state = { chart: null, rows: [], onClick: null, nameOf: null, tickOf: null };

// `measure` is the height of a bar, and `spanMs` its usual time. `onClick`, if any, gets the row of a bar.
// `nameOf` names the time of a row, and `tickOf` does so in few letters.
export function draw(rows, { measure, spanMs, withLate, onClick, nameOf, tickOf }) {
  const container = find("bars");
  const color = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
  const look = JSON.stringify([measure, spanMs, withLate, shownZone(), color("--text")]);
  const data = [rows.map((row) => Date.parse(row.start) / 1000), rows.map((row) => valueOf(row, measure) ?? null).map((value) => value && Number(value))];
  if (withLate) data.push(rows.map((row) => row.late || null));
  Object.assign(state, { rows, onClick, nameOf, tickOf });
  container.classList.toggle("clickable", Boolean(onClick));
  if (state.chart?.look === look) return state.chart.plot.setData(data);
  state.chart?.plot.destroy();
  const axis = { stroke: color("--text"), grid: { stroke: color("--line"), width: 1 }, ticks: { stroke: color("--line"), width: 1 } };
  const short = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 2 });
  const fills = (fill) => ({ unit: 3, values: () => state.rows.map((row) => (row.open ? `${fill}66` : fill)) }); // unit 3: colours
  const bars = (fill) => uPlot.paths.bars({ size: [0.8, 60], disp: { fill: fills(fill), stroke: fills(fill) } });
  const series = (name, stroke, text) => ({
    label: name, stroke, fill: stroke, width: 0, paths: bars(stroke), points: { show: false },
    value: (_plot, _value, _series, index) => text(pointed(index)),
  });
  // The row under the pointer, or else the newest.
  const pointed = (index) => state.rows[index ?? state.rows.length - 1] ?? {};
  const startText = (row) => (row.start ? state.nameOf(row) : "");
  const days = (at) => local(at * 1000).slice(0, 10);
  const ticks = (_plot, found, _axis, _space, step) => found.map((at, index) => {
    if (step >= 86400) return days(at);
    return local(at * 1000).slice(11, step < 60 ? 19 : 16) + (index && days(at) === days(found[index - 1]) ? "" : `\n${days(at)}`);
  });
  // Not the range that uPlot proposes: around a single time, that is 1,000 days.
  const range = ({ data: [times] }) => {
    const room = (times.length === 1 ? 1.5 : 0.5) * spanMs / 1000;
    return times.length ? [times[0] - room, times.at(-1) + room] : [null, null];
  };
  // Bars of days and longer have the dates at which they begin, as many as fit.
  const starts = ({ data: [times], width }) => times.reduce((kept, at) => {
    const room = 100 * (times.at(-1) - times[0] + spanMs / 1000) / width;
    return kept.length && at - kept.at(-1) < room ? kept : [...kept, at];
  }, []);
  const tickAt = (at) => {
    const row = state.rows.find(({ start }) => Date.parse(start) / 1000 === at);
    return row ? state.tickOf(row) : "";
  };
  const dates = spanMs >= 86400000 && { splits: starts, values: (_plot, found) => found.map(tickAt) };
  const plot = new uPlot({
    width: container.clientWidth, height: HEIGHT, tzDate: (at) => uPlot.tzDate(new Date(at * 1000), shownZone()),
    padding: [16, 36, 0, 0], // for the last date
    cursor: { drag: { x: false, y: false } },
    scales: { x: { range }, y: { range: (_plot, from, to) => [Math.min(0, from), Math.max(0, to) * 1.05 || 1] } },
    series: [
      { label: shownZone(), value: (_plot, _value, _series, index) => startText(pointed(index)) },
      series(measure.text, color("--mark"), (row) => textOf(row, measure)),
      ...(withLate ? [series("changed since the result", color("--late"), (row) => signed(row.late))] : []),
    ],
    axes: [{ ...axis, space: 90, values: ticks, ...dates }, { ...axis, size: 60, values: (_plot, values) => values.map((value) => short.format(value)) }],
  }, data, container);
  plot.over.addEventListener("click", () => {
    const row = state.rows[plot.cursor.idx];
    if (row) state.onClick?.(row);
  });
  state.chart = { plot, look };
}

new ResizeObserver(([entry]) => state.chart?.plot.setSize({ width: entry.contentRect.width, height: HEIGHT })).observe(find("bars"));
