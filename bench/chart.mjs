// Draws the chart of the README from the table "One node" in bench/README.md, so that each figure is recorded once.
// It measures nothing. The SVG has its own background, because pages that show it may be light or dark.
import { readFileSync, writeFileSync } from 'node:fs';
import { exitWithUsage, readOptions } from './support/options.mjs';

const usage = `node bench/chart.mjs [options]
  --print   prints the chart instead of writing docs/images/speed.svg`;

/** The scenarios that are drawn, by their letter in the table. */
const scenarios = {
  A: ['Transient', '16 B, auto ack'],
  B: ['Transient', '1 KiB, acknowledged'],
  C: ['Durable queue', '1 KiB, persistent, confirmed'],
  D: ['Quorum queue, one member', '1 KiB, persistent, confirmed'],
  G: ['Topic exchange', '256 B, 1,000 bindings'],
};
/** The brokers that are drawn, by the heading of their column. */
const colours = { Warren: '#17694f', 'RabbitMQ 4.2.5': '#78828a', 'RabbitMQ 3.13.7': '#bcc3c8' };
const width = 760;
const margin = 20;
const bars = { left: 225, top: 76, lengthMax: 450, height: 14, step: 16, groupStep: 62 };

const options = readOptions(usage, { print: { type: 'boolean' } });
const table = readFileSync(new URL('README.md', import.meta.url), 'utf8')
  .split('\n')
  .map((line) => line.split('|').map((cell) => cell.trim()));
if (options.print) process.stdout.write(chart());
else writeFileSync(new URL('../docs/images/speed.svg', import.meta.url), chart());

function rateOf(letter, broker) {
  const column = table.find((cells) => cells[1] === 'scenario')?.indexOf(broker);
  const cell = table.find((cells) => cells[1]?.startsWith(`**${letter}** `))?.[column] ?? '';
  if (!/^[\d,]+\/s$/.test(cell)) {
    exitWithUsage(`bench/README.md has '${cell}' for ${broker} in scenario ${letter}: expected a rate such as 1,000/s`);
  }
  return Number(cell.replace(/\D/g, ''));
}

function chart() {
  const brokers = Object.entries(colours);
  const letters = Object.keys(scenarios);
  const rateMax = Math.max(...letters.flatMap((letter) => brokers.map(([broker]) => rateOf(letter, broker))));
  const legend = brokers.map(([broker, colour], index) => {
    const x = bars.left + index * 150;
    return box(x, 46, 12, 12, colour) + text(x + 18, 57, broker);
  });
  const groups = letters.flatMap((letter, group) => {
    const top = bars.top + group * bars.groupStep;
    const [name, details] = scenarios[letter];
    const drawn = brokers.map(([broker, colour], index) => {
      const rate = rateOf(letter, broker);
      const length = Math.round((rate / rateMax) * bars.lengthMax);
      const y = top + index * bars.step;
      const label = text(bars.left + length + 6, y + 11, rate.toLocaleString('en-US'), index === 0);
      return box(bars.left, y, length, bars.height, colour) + label;
    });
    return [text(margin, top + 19, name, true) + text(margin, top + 35, details), ...drawn];
  });
  const height = bars.top + letters.length * bars.groupStep;
  const title = 'Messages delivered per second by one node, on two cores shared with the clients';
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
