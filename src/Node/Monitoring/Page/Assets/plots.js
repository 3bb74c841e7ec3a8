import { h } from './dom.js';
import { bytes, duration, number, time } from './format.js';
import { trouble } from './parts.js';

// The drawing is stretched to its box; its labels are HTML, so they keep their size on a phone.
const width = 1000;
const height = 100;

const plots = [
  {
    title: 'Latency', format: duration, least: 1e-4, base: 10,
    series: [['median', 'median'], ['p99', '99th percentile']],
  },
  {
    title: 'Throughput', format: value => `${bytes(value)}/s`, least: 2048, base: 2,
    series: [['written', 'written'], ['read', 'read']],
  },
  {
    title: 'Requests', format: value => `${number(value)}/s`, least: 2, base: 10,
    series: [['requests', 'all kinds']],
  },
];

/** The points within the chosen time, and that time's ends. */
export function windowOf(points, minutes) {
  const endMs = points?.at(-1)?.atMs ?? 0;
  const beginMs = endMs - minutes * 60e3;
  return { beginMs, endMs, points: (points ?? []).filter(point => point.atMs >= beginMs) };
}

/** The point that is nearest to a time; undefined if there is none. */
export function nearest(points, atMs) {
  const off = point => Math.abs(point.atMs - atMs);
  return points.reduce((best, point) => off(point) < off(best) ? point : best, points[0]);
}

export function plotsView(feed, { minutes, cursorMs }) {
  const shown = windowOf(feed.data, minutes);
  const chosen = cursorMs === null ? undefined : nearest(shown.points, cursorMs);
  return [trouble(feed),
    h('div', { class: 'plots' }, plots.map(plot => figure(plot, shown, chosen, minutes)))];
}

// The next round number above, whose half is round too.
function topOf(peak, { least, base }) {
  const value = Math.max(peak, least);
  const power = base ** Math.floor(Math.log(value) / Math.log(base));
  return power * ([1, 2, 4, 6, 10].find(factor => factor * power >= value) ?? base);
}

function figure(plot, { points, beginMs, endMs }, chosen, minutes) {
  const peaks = plot.series.map(([member]) => Math.max(0, ...points.map(point => point[member] ?? 0)));
  const top = topOf(Math.max(...peaks), plot);
  const x = point => (width * (point.atMs - beginMs) / (endMs - beginMs)).toFixed(1);
  const y = value => (height * (1 - value / top)).toFixed(1);
  const text = value => value === undefined ? '–' : plot.format(value);

  // A step without requests has no latency: the line breaks there, and a point alone is a dot.
  const line = member => points.map((point, index) => point[member] === undefined ? ''
    : points[index - 1]?.[member] === undefined ? `M${x(point)} ${y(point[member])}`
    : `L${x(point)} ${y(point[member])}`).join('');
  const dots = member => points.filter((point, index) => point[member] !== undefined &&
    points[index - 1]?.[member] === undefined && points[index + 1]?.[member] === undefined)
    .map(point => `M${x(point)} ${y(point[member])}h0`).join('');
  return h('figure', { class: 'card', 'data-plot': plot.title },
    h('figcaption', {}, h('h3', {}, plot.title)),
    h('div', { class: 'plot' },
      h('div', { class: 'scale', 'aria-hidden': 'true' },
        [top, top / 2, 0].map(at => h('span', {}, text(at)))),
      h('svg', { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: 'none', 'aria-hidden': 'true' },
        h('path', { class: 'grid', d: [0, height / 2, height].map(at => `M0 ${at}H${width}`).join('') }),
        plot.series.map(([member], index) => [
          h('path', { class: `series-${index}`, d: line(member) }),
          h('path', { class: `series-${index} dots`, d: dots(member) }),
        ]),
        chosen && h('path', { class: 'cursor', d: `M${x(chosen)} 0V${height}` })),
      h('div', { class: 'axis', 'aria-hidden': 'true' },
        [`${minutes} min ago`, `${minutes / 2} min`, 'now'].map(label => h('span', {}, label)))),
    h('table', {},
      h('thead', {}, h('tr', {},
        h('td'), h('th', { scope: 'col' }, chosen ? time(chosen.atMs) : 'now'),
        h('th', { scope: 'col' }, 'peak'))),
      h('tbody', {}, plot.series.map(([member, label], index) => h('tr', { 'data-series': member },
        h('th', { scope: 'row' }, h('span', { class: `key series-${index}` }), label),
        h('td', {}, text((chosen ?? points.at(-1))?.[member])),
        h('td', {}, text(peaks[index] || undefined)))))));
}
