// Charts. A chart is drawn in the pixels of its box, so that text keeps its size.

import { $, shape } from './elements.js';
import { DATE, DAY, duration, moment, shortCount } from './figures.js';

const MARGIN = { left: 62, right: 16 };
export const LABEL_WIDTH = 56;
const LABEL_GAP = 3;

export const label = (x, y, text, attributes) => shape('text', { x, y, ...attributes }, text);

const touch = (one, other) => one.x < other.x + other.width + LABEL_GAP && other.x < one.x + one.width + LABEL_GAP
  && one.y < other.y + other.height && other.y < one.y + one.height;

export function canvas(id, title) {
  const box = $(id);
  const width = Math.max(280, box.clientWidth);
  const drawing = shape('svg', { width, height: box.clientHeight, role: 'img', 'aria-label': title });
  box.replaceChildren(drawing);
  return {
    height: box.clientHeight,
    start: MARGIN.left,
    end: width - MARGIN.right,
    /** The place between start and end. */
    x: (share) => MARGIN.left + (width - MARGIN.left - MARGIN.right) * share,
    put: (...made) => drawing.append(...made),
    /** Leaves the text out if it would touch another one, or the edge. */
    putIfFree(text) {
      const others = Array.from(drawing.querySelectorAll('text'), (other) => other.getBBox());
      drawing.append(text);
      const own = text.getBBox();
      if (own.x < 0 || own.x + own.width > width || others.some((other) => touch(own, other))) text.remove();
    },
    across(y, kind) {
      this.put(shape('line', { class: kind, x1: this.start, x2: this.end, y1: y, y2: y }));
    },
  };
}

/** At most so many steps from 0 to `most`. Those of bytes are round in their unit. */
export function ticks(most, isBytes, steps = 6) {
  const unit = isBytes ? 1024 ** Math.floor(Math.log2(most) / 10) : 1;
  const rough = Math.max(most / steps, 1) / unit;
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = power * [1, 2, 5, 10].find((factor) => factor * power >= rough);
  return Array.from({ length: Math.floor(most / unit / step) + 1 }, (_, index) => index * step * unit);
}

/** Horizontal lines with their values on the left. */
export function scale(chart, values, y, text) {
  for (const value of values) {
    chart.across(y(value), 'grid');
    chart.put(label(chart.start - 8, y(value) + 4, text(value), { 'text-anchor': 'end' }));
  }
}

/** Names below the middle of their columns, as many as there is room for. The column `sure` has its name in any case. */
export function columnNames(chart, y, names, edge, sure = 0) {
  const every = Math.ceil(LABEL_WIDTH / (edge(1) - edge(0)));
  names.forEach((name, index) => {
    if ((index - sure) % every !== 0) return;
    const x = (edge(index) + edge(index + 1)) / 2;
    chart.put(shape('line', { class: 'grid', x1: x, x2: x, y1: y, y2: y + 4 }));
    chart.putIfFree(label(x, y + 16, name, { class: 'name', 'text-anchor': 'middle' }));
  });
}

/** The ends of bins that begin at `start`: days by their date, shorter times from now. */
export function binEnds(bins, width, start) {
  const day = bins * width > 14 * DAY ? DATE : { weekday: 'short', day: 'numeric' };
  return Array.from({ length: bins }, (_, index) => (width % DAY === 0
    ? moment(start + (index + 1) * width, day) : `+${duration((index + 1) * width).replace('.0', '')}`));
}

/** A few pixels of columns, for a row of a table. */
export function sparkline(kind, values, width, height) {
  const most = Math.max(...values, 1);
  const edge = (index) => (index * width) / values.length;
  return shape('svg', { width, height, 'aria-hidden': 'true' },
    values.map((value, index) => column(kind, edge, index, height * (1 - value / most), height)));
}

export function column(kind, edge, index, top, bottom, title) {
  const gap = Math.min(2, (edge(index + 1) - edge(index)) / 4);
  const width = edge(index + 1) - edge(index) - gap;
  return shape('rect', { class: kind, x: edge(index) + gap / 2, width, y: top, height: Math.max(0, bottom - top) },
    title ? shape('title', {}, title) : []);
}

/** Bars on a base line, with one round number beside them. */
export function bars(chart, base, height, values, titles, edge) {
  const most = Math.max(...values, 1);
  const y = (value) => base - height * (value / most);
  const power = 10 ** Math.floor(Math.log10(most));
  scale(chart, [0, [5, 2, 1].find((factor) => factor * power <= most) * power], y, shortCount);
  values.forEach((value, index) => chart.put(column('goes', edge, index, y(value), base, titles[index])));
}
