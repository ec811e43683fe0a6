/** A documented difference: only RabbitMQ keeps the header CC in the dead letters of a queue with a dead-letter routing key. */
import type { Outcome } from './player.ts';
import type { Script } from './script.ts';

/** Returns RabbitMQ's outcome without that header, in those dead letters that differ from Warren's in nothing else. */
export function withoutKeptCopies(script: Script, rabbit: Outcome, warren: Outcome): Outcome {
  const deaths = script.flatMap((step) =>
    step.kind === 'method' && 'x-dead-letter-routing-key' in Object(step.fields['arguments'])
      ? [`"queue":"S ${step.fields['queue']}","reason"`]
      : [],
  );
  return rabbit.map((lines, step) =>
    lines.map((line) => {
      const expected = deaths.some((death) => line.includes(death)) ? withoutCopies(line) : line;
      return warren[step]?.includes(expected) ? expected : line;
    }),
  );
}

/** The value of the header can have nested tables, and strings with braces. x-death follows it, after a comma. */
function withoutCopies(line: string): string {
  const start = line.indexOf('"CC":{');
  if (start < 0) return line;
  let depth = 0;
  for (const { 0: token, index } of line.slice(start).matchAll(/"(?:[^"\\]|\\.)*"|[{}]/g)) {
    if (token === '{') depth++;
    if (token === '}' && --depth === 0) return line.slice(0, start) + line.slice(start + index + '},'.length);
  }
  return line;
}
