/** `upgrade check`: reads a cluster of the previous release, prints the report, and chooses the exit code. */
import { warrenVersion } from '../../../base/version.ts';
import { count } from '../../../base/words.ts';
import type { CommandContext } from '../../../cli/command.ts';
import { CommandFailure, ExitCode } from '../../../cli/exit-code.ts';
import { findingSection, section, show } from '../lines.ts';
import type { Finding } from '../review.ts';
import { type Member, readMembers, readObjects, readSettings } from './cluster-facts.ts';
import { interruptionsOf, obstaclesOf, wayBackOf } from './readiness.ts';
import { changesOf, PREVIOUS_RELEASE, UNSEEN_CHANGES } from './release/changes.ts';

/** The number of names that the text shows for a finding. JSON has all. */
const SHOWN_MAX = 20;

/** Scripts read these fields with `--formatter json`. */
interface Report {
  readonly result: 'ready' | 'affected' | 'blocked' | 'upgraded';
  readonly version: string;
  readonly nodes: Readonly<Record<string, string | null>>;
  readonly obstacles: readonly Finding[];
  readonly changes: readonly Finding[];
  readonly unseen_changes: readonly string[];
  readonly interruptions: readonly Finding[];
  readonly way_back: readonly string[];
}

/** @throws CommandFailure unless the upgrade can begin and affects no object */
export async function checkUpgrade(context: CommandContext): Promise<void> {
  const report = await reportOf(context);
  show(context, report, linesOf);
  if (report.result === 'blocked') {
    throw new CommandFailure(ExitCode.unavailable, 'The upgrade cannot begin now.', true);
  }
  if (report.result === 'affected') {
    const text = `The upgrade can begin. First read the ${count(report.changes.length, 'change')} for this cluster.`;
    throw new CommandFailure(ExitCode.configuration, text, true);
  }
  if (report.result === 'ready') context.say('The upgrade can begin.');
}

async function reportOf(context: CommandContext): Promise<Report> {
  const { members, disabledFlags } = await readMembers(context);
  refuseOtherReleases(members);
  const head = { version: warrenVersion, nodes: Object.fromEntries(members.map((it) => [it.name, it.version])) };
  const settings = await readSettings(context);
  const wayBack = wayBackOf(settings, disabledFlags, context.nodeName);
  if (members.every(({ version }) => version === warrenVersion)) {
    const nothing = { obstacles: [], changes: [], unseen_changes: [], interruptions: [] };
    return { result: 'upgraded', ...head, ...nothing, way_back: disabledFlags.length > 0 ? wayBack : [] };
  }
  const objects = await readObjects(context);
  const obstacles = obstaclesOf(members, objects.queues);
  const changes = await changesOf(objects, settings);
  return {
    result: obstacles.length > 0 ? 'blocked' : changes.length > 0 ? 'affected' : 'ready',
    ...head,
    obstacles,
    changes,
    unseen_changes: UNSEEN_CHANGES,
    interruptions: interruptionsOf(members, objects.queues),
    way_back: wayBack,
  };
}

/** The report would lack the changes of the releases in between. @throws CommandFailure */
function refuseOtherReleases(members: readonly Member[]): void {
  const minorOf = (version: string): string => version.split('.', 2).join('.');
  const known = [PREVIOUS_RELEASE, warrenVersion].map(minorOf);
  const other = members.find(({ version }) => version !== null && !known.includes(minorOf(version)));
  if (other === undefined) return;
  throw new CommandFailure(
    ExitCode.unavailable,
    `${other.name} runs Warren ${other.version}, and this command knows only the changes from ${PREVIOUS_RELEASE} to ${warrenVersion}. The changelog has the steps for other versions.`,
  );
}

function linesOf(report: Report): readonly string[] {
  const wayBack = section('The way back:', report.way_back);
  if (report.result === 'upgraded') return [`All nodes already run Warren ${report.version}.`, ...wayBack];
  const findings = (title: string, all: readonly Finding[]) =>
    findingSection(
      title,
      all.map((finding) => ({ ...finding, names: finding.names.slice(0, SHOWN_MAX) })),
    );
  const nodes = Object.entries(report.nodes).map(([name, version]) => `${name} (${version ?? 'no answer'})`);
  return [
    `Upgrade to Warren ${report.version} of ${nodes.join(', ')}`,
    ...findings('Prevents a rolling upgrade:', report.obstacles),
    ...findings('Changes that affect this cluster:', report.changes),
    ...section(
      'Changes that this command cannot check:',
      report.unseen_changes.map((text) => `- ${text}`),
    ),
    ...findings('While the nodes restart:', report.interruptions),
    ...wayBack,
    '',
  ];
}
