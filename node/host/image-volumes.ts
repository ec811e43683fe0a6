/**
 * Chooses the data directory of a container. In: the mounted folders and the configured places. Out: the directory, with
 * warnings or a refusal. It reads no files itself.
 *
 * Two rules hold. A node with data stays where it is, because any other place would start an empty broker. And a new node
 * never relies on /var/lib/warren while a data volume of RabbitMQ is mounted: Docker mounts an anonymous volume there,
 * which the next container does not get.
 *
 * Source: rabbit_env.erl. RabbitMQ uses RABBITMQ_MNESIA_DIR, by default RABBITMQ_MNESIA_BASE/NODENAME. Warren uses a
 * subfolder without the node's name, because the host name changes with the container unless it is set.
 */
import { basename, dirname, join } from 'node:path/posix';
import { isWithin } from '../base/paths.ts';

/** All paths are absolute, and null if they are not set. */
export interface ContainerFacts {
  /** The folders at which volumes are mounted. */
  readonly volumes: readonly string[];
  readonly nodeName: string;
  /** `--data-dir` */
  readonly given: string | null;
  /** `warren.data_dir` */
  readonly configured: string | null;
  readonly mnesiaDir: string | null;
  readonly mnesiaBase: string | null;
  /** RABBITMQ_QUORUM_DIR and RABBITMQ_STREAM_DIR. */
  readonly queueDirs: readonly string[];
  readonly hasData: (folder: string) => boolean;
}

export interface DataDirChoice {
  readonly dataDir: string;
  readonly warnings: readonly string[];
  /** The reason why the node must not start. */
  readonly refusal: string | null;
}

const DEFAULT = '/var/lib/warren';
const HOME = '/var/lib/rabbitmq';
const MNESIA = '/var/lib/rabbitmq/mnesia';

export function chooseDataDir(facts: ContainerFacts): DataDirChoice {
  const { given, configured, hasData } = facts;
  const places = placesOf(facts);
  const wanted = [...places, DEFAULT].find((place) => volumeOf(facts, place) !== null) ?? configured ?? DEFAULT;
  // Releases up to 0.13.0 know only these places, and take the first one with data.
  const former = [DEFAULT, ...mounted(facts, [HOME, MNESIA]).map(subfolderOf)];
  const others = [...new Set([...places, subfolderOf(MNESIA)])].filter((place) => !former.includes(place));
  const filled = [...former.filter(hasData).slice(0, 1), ...others.filter(hasData)];
  const dataDir = given ?? filled[0] ?? wanted;

  const unused = dataVolumesOf(facts).filter((volume) => !isWithin(dataDir, volume));
  const warnings = unused.map((volume) => `the volume at ${volume} is not used: the data is in ${dataDir}`);
  if (given !== null) return { dataDir, warnings, refusal: null };
  if (filled.length > 1) {
    const refusal = `${filled.join(' and ')} each contain the data of a node. Choose one with --data-dir, or keep only one`;
    return { dataDir, warnings: [], refusal };
  }
  if (filled.length === 0 && unused.length > 0 && (volumeOf(facts, dataDir) ?? DEFAULT) === DEFAULT) {
    const remedy = `Set warren.data_dir to a folder on a volume, such as ${subfolderOf(unused[0]!)}, or choose any with --data-dir`;
    const refusal = `the data would be in ${dataDir}, not in the volume at ${unused.join(' or ')}. ${remedy}`;
    return { dataDir, warnings: [], refusal };
  }
  const [first = wanted] = places;
  if (dataDir !== wanted) {
    warnings.push(
      `${wanted} is not used, because ${dataDir} contains data. To use it, stop the node and move all files there`,
    );
  } else if (first !== wanted) {
    warnings.push(`${first} is not used, because it is on no volume: the data is in ${dataDir}`);
  }
  return { dataDir, warnings, refusal: null };
}

/** Returns the data directories that the settings and the volumes ask for, the preferred one first. */
function placesOf(facts: ContainerFacts): readonly string[] {
  const { configured, mnesiaDir, mnesiaBase } = facts;
  const ofBase = mnesiaBase === null ? [] : [nodeVolumeIn(facts, mnesiaBase), mnesiaBase];
  const ofRabbitmq = [mnesiaDir, ...ofBase, nodeVolumeIn(facts, MNESIA), ...mounted(facts, [MNESIA, HOME])];
  const places = [configured, ...ofRabbitmq.map((folder) => folder && subfolderOf(folder))];
  return [...new Set(places.filter((place) => place !== null))];
}

/** Returns the volume with the name of this node, or else the only one with the name of any node. */
function nodeVolumeIn({ volumes, nodeName }: ContainerFacts, base: string): string | null {
  const named = volumes.filter((volume) => dirname(volume) === base && basename(volume).includes('@'));
  // The host may have its short or its long name.
  const short = (name: string): string => name.replace(/(@[^.]*)\..*/, '$1');
  const exact = named.filter((volume) => basename(volume) === nodeName);
  const similar = named.filter((volume) => short(basename(volume)) === short(nodeName));
  return [exact, similar, named].find((matches) => matches.length === 1)?.[0] ?? null;
}

/** Returns the volumes on which RabbitMQ could keep data. */
function dataVolumesOf(facts: ContainerFacts): readonly string[] {
  const folders = [MNESIA, facts.mnesiaBase, facts.mnesiaDir, ...facts.queueDirs].filter((folder) => folder !== null);
  return facts.volumes.filter(
    (volume) =>
      volume !== DEFAULT && folders.some((folder) => isWithin(volume, folder) || volume === volumeOf(facts, folder)),
  );
}

/** Returns the innermost volume that contains the path. */
function volumeOf({ volumes }: ContainerFacts, path: string): string | null {
  return (
    volumes
      .filter((volume) => isWithin(path, volume))
      .sort()
      .at(-1) ?? null
  );
}

function mounted({ volumes }: ContainerFacts, folders: readonly string[]): readonly string[] {
  return folders.filter((folder) => volumes.includes(folder));
}

/** A subfolder leaves the files of RabbitMQ untouched. */
function subfolderOf(folder: string): string {
  return folder === DEFAULT ? folder : join(folder, 'warren');
}
