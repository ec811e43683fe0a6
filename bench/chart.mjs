// Draws the chart of the README from the first two tables in bench/README.md, so that each figure is recorded once.
// It measures nothing. The SVG has its own background, because pages that show it may be light or dark.
import { readFileSync, writeFileSync } from 'node:fs';
import * as option from './support/option-table.mjs';
import { exitWithUsage } from './support/options.mjs';

const [quorum, mirrored] = ['RabbitMQ 4.2.5', 'RabbitMQ 3.13.7'];
/** The rows that are drawn: the other broker of their table, their key, and two lines of text. Each has its own scale. */
const scenarios = [
  [mirrored, 'W1', 'ha-mode: all, 30 queues', 'each confirm is awaited'],
  [mirrored, 'W4', 'ha-mode: all, 30 workers', 'one queue, prefetch 1'],
  [mirrored, 'MQ', 'ha-mode: all, one queue', '200 unconfirmed'],
  [quorum, 'W1', 'Quorum, 30 queues', 'each confirm is awaited'],
  [quorum, 'W2', 'Quorum, 500 queues', '100 publishers'],
  [quorum, 'W4', 'Quorum, 30 workers', 'one queue, prefetch 1'],
  [quorum, 'MQ', 'Quorum, one queue', '200 unconfirmed'],
  [quorum, 'W6', 'Quorum, large bodies', '256 KiB'],
];
/** The brokers that are drawn, by the heading of their column. */
const colours = { Warren: '#17694f', [mirrored]: '#b4bcc2', [quorum]: '#78828a' };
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

function rateOf(other, key, broker) {
  const heading = table.findIndex((cells) => cells.includes(other));
  const row = table.slice(heading).find((cells) => cells[1]?.startsWith(`**${key}**`));
  const cell = row?.[table[heading].indexOf(broker)] ?? '';
  if (!/^[\d,]+\/s$/.test(cell)) {
    exitWithUsage(`bench/README.md has '${cell}' for ${broker} in scenario ${key}: expected a rate such as 1,000/s`);
  }
  return Number(cell.replace(/\D/g, ''));
}

function chart() {
  const legend = Object.entries(colours).map(([broker, colour], index) => {
    const x = bars.left + index * 150;
    return box(x, 46, 12, 12, colour) + text(x + 18, 57, broker);
  });
  const groups = scenarios.flatMap(([other, key, name, details], group) => {
    const top = bars.top + group * bars.groupStep;
    const brokers = ['Warren', other];
    const rateMax = Math.max(...brokers.map((broker) => rateOf(other, key, broker)));
    const drawn = brokers.map((broker, index) => {
      const rate = rateOf(other, key, broker);
      const length = Math.round((rate / rateMax) * bars.lengthMax);
      const y = top + index * bars.step;
      const label = text(bars.left + length + 6, y + 11, rate.toLocaleString('en-US'), index === 0);
      return box(bars.left, y, length, bars.height, colours[broker]) + label;
    });
    return [text(margin, top + 11, name, true) + text(margin, top + 27, details), ...drawn];
  });
  const height = bars.top + scenarios.length * bars.groupStep;
  const title = 'Durable messages per second with three nodes, which share two cores with the clients';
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
