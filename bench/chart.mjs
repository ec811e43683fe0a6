// Draws the chart of the README from the first table in bench/README.md, so that each figure is recorded once.
// It measures nothing. The SVG has its own background, because pages that show it may be light or dark.
import { readFileSync, writeFileSync } from 'node:fs';
import * as option from './support/option-table.mjs';
import { exitWithUsage } from './support/options.mjs';

/** The rows that are drawn, by their key in a table. Each has its own scale. */
const scenarios = {
  W1: ['Three nodes, 30 queues', 'each confirm is awaited'],
  W2: ['Three nodes, 500 queues', '100 publishers'],
  W4: ['Three nodes, 30 workers', 'one queue, prefetch 1'],
  MQ: ['Three nodes, one queue', '200 unconfirmed'],
  W6: ['Three nodes, large bodies', '256 KiB'],
};
/** The brokers that are drawn, by the heading of their column. */
const colours = { Warren: '#17694f', 'RabbitMQ 4.2.5': '#78828a' };
const width = 760;
const margin = 20;
const bars = { left: 225, top: 76, lengthMax: 450, height: 14, step: 16, groupStep: 48 };

const options = option.read('node bench/chart.mjs [options]', {
  print: option.flag('prints the chart instead of writing docs/images/speed.svg'),
});
const table = readFileSync(new URL('README.md', import.meta.url), 'utf8')
  .split('\n')
  .map((line) => line.split('|').map((cell) => cell.trim()));
if (options.print) process.stdout.write(chart());
else writeFileSync(new URL('../docs/images/speed.svg', import.meta.url), chart());

function rateOf(key, broker) {
  const row = table.findIndex((cells) => cells[1]?.startsWith(`**${key}** `));
  const column = table.findLast((cells, index) => index < row && cells.includes('Warren'))?.indexOf(broker);
  const cell = table[row]?.[column] ?? '';
  if (!/^[\d,]+\/s$/.test(cell)) {
    exitWithUsage(`bench/README.md has '${cell}' for ${broker} in scenario ${key}: expected a rate such as 1,000/s`);
  }
  return Number(cell.replace(/\D/g, ''));
}

function chart() {
  const brokers = Object.entries(colours);
  const keys = Object.keys(scenarios);
  const legend = brokers.map(([broker, colour], index) => {
    const x = bars.left + index * 150;
    return box(x, 46, 12, 12, colour) + text(x + 18, 57, broker);
  });
  const groups = keys.flatMap((key, group) => {
    const top = bars.top + group * bars.groupStep;
    const [name, details] = scenarios[key];
    const rateMax = Math.max(...brokers.map(([broker]) => rateOf(key, broker)));
    const drawn = brokers.map(([broker, colour], index) => {
      const rate = rateOf(key, broker);
      const length = Math.round((rate / rateMax) * bars.lengthMax);
      const y = top + index * bars.step;
      const label = text(bars.left + length + 6, y + 11, rate.toLocaleString('en-US'), index === 0);
      return box(bars.left, y, length, bars.height, colour) + label;
    });
    return [text(margin, top + 11, name, true) + text(margin, top + 27, details), ...drawn];
  });
  const height = bars.top + keys.length * bars.groupStep;
  const title = 'Durable messages per second, on two cores that all nodes and clients share';
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}"`,
    ` font-family="sans-serif" font-size="12" fill="#1b2420"><title>${title}</title>`,
    box(0, 0, width, height, '#fff'),
    `<g font-size="14">${text(margin, 28, title, true)}</g>`,
    ...legend,
    ...groups,
    '</svg>\n',
  ].join('\n');
}

function box(x, y, boxWidth, boxHeight, colour) {
  return `<rect x="${x}" y="${y}" width="${boxWidth}" height="${boxHeight}" fill="${colour}"/>`;
}

function text(x, y, words, isBold = false) {
  return `<text x="${x}" y="${y}"${isBold ? ' font-weight="bold"' : ''}>${words}</text>`;
}
