// Loaded into a measured broker with `node --import`. The first SIGUSR2 starts watching the event loop; the second
// one writes its longest delay in milliseconds to the file LOOP_PROBE_FILE. The figure includes the timer's 1 ms.
import { writeFileSync } from 'node:fs';
import { monitorEventLoopDelay } from 'node:perf_hooks';

let delays = null;

process.on('SIGUSR2', () => {
  if (delays === null) {
    delays = monitorEventLoopDelay({ resolution: 1 });
    delays.enable();
    return;
  }
  delays.disable();
  writeFileSync(process.env.LOOP_PROBE_FILE, String(delays.max / 1e6));
  delays = null;
});
