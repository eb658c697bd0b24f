import { parseArgs } from 'node:util';
import { clusterPeers } from './cluster-rows.ts';
import { type BenchStrategy, benchStrategies } from './clusters/tercet.ts';
import { allWorks, type Work } from './programs/works.ts';

export interface BenchSettings {
  /** Names of the parts to run. */
  readonly parts: readonly string[];
  readonly systems: readonly string[];
  /** The commit whose build is measured in the place of the other systems. */
  readonly against: string | undefined;
  readonly rounds: number;
  readonly secondsPerMeasurement: number;
  readonly warmUpSeconds: number;
  readonly feedDocuments: number;
  readonly syncDocuments: number;
  readonly replicatedDocuments: number;
  readonly storedDocuments: number;
  /** Loaded into three nodes, and then brought to one that was emptied. */
  readonly grownDocuments: number;
  readonly branches: number;
  /** In the database whose indexes are built. */
  readonly indexedDocuments: number;
  /** Read from clusters. */
  readonly groupDocuments: number;
  /** Of writes to a cluster before anything is measured. */
  readonly groupWarmUpSeconds: number;
  /** Of the part three-nodes: the writes to each cluster before all turns, the unmeasured start of a turn, and its measured rest. */
  readonly turns: {
    readonly warmUpSeconds: number;
    readonly leadInSeconds: number;
    readonly seconds: number;
  };
  /** Of the part programs: the orders at the start, the calls of each work before all turns, and the times of a turn. */
  readonly programs: {
    readonly orders: number;
    readonly warmUpCalls: number;
    readonly leadInSeconds: number;
    readonly seconds: number;
  };
  readonly works: readonly Work[];
  /** Of the part delivery: the edits at each server before all groups, and those of a timed group before and in each round. */
  readonly delivery: { readonly warmUpEdits: number; readonly leadInEdits: number; readonly timedEdits: number };
  /** Queried in Chromium. */
  readonly cards: number;
  /** Of the part rooms: how long each number of rooms is measured, and where the search ends. */
  readonly rooms: { readonly seconds: number; readonly countMax: number };
  /** Kept for a node that is away. */
  readonly hints: number;
  /** Each has a database. */
  readonly people: number;
  readonly peopleStrategy: BenchStrategy;
  /** Of the parts returning and tombstones: the strategies, and the rising numbers of databases or of deleted documents. */
  readonly strategies: readonly BenchStrategy[];
  readonly agedSizes: readonly number[];
  /** Each waits for the changes of one person. */
  readonly devices: number;
  /** On the node at which a person asks for his list. */
  readonly sharedDatabases: number;
  /** Of the part capacity: photos of 3 MB, and the documents of a continuous backup. */
  readonly photos: number;
  readonly backedUpDocuments: number;
  /** How long nodes rest, and how long they are then watched. */
  readonly idleSeconds: number;
  /** Everything had the size that the targets were set for. */
  readonly fullSize: boolean;
  /** Where data directories are made; undefined for the system's temporary directory. */
  readonly directory: string | undefined;
  readonly writeResults: boolean;
  /** Where each Tercet process leaves a CPU profile when it ends. Profiling slows it, so nothing is judged. */
  readonly profileDirectory: string | undefined;
}

export const fullSizes = {
  rounds: 3,
  secondsPerMeasurement: 4,
  warmUpSeconds: 2,
  feedDocuments: 10_000,
  syncDocuments: 10_000,
  replicatedDocuments: 100_000,
  storedDocuments: 1_000_000,
  grownDocuments: 2_000_000,
  branches: 10_000,
  indexedDocuments: 100_000,
  groupDocuments: 10_000,
  groupWarmUpSeconds: 30,
  turns: { warmUpSeconds: 6, leadInSeconds: 0.5, seconds: 1.5 },
  programs: { orders: 20_000, warmUpCalls: 2_000, leadInSeconds: 0.1, seconds: 0.7 },
  delivery: { warmUpEdits: 2_000, leadInEdits: 30, timedEdits: 30 },
  cards: 50_000,
  rooms: { seconds: 5, countMax: 1_500 },
  hints: 100_000,
  people: 10_000,
  agedSizes: [5_000, 50_000],
  devices: 9_000,
  sharedDatabases: 100_000,
  photos: 100,
  backedUpDocuments: 100_000,
  idleSeconds: 12,
  fullSize: true,
};

const quick: typeof fullSizes = {
  rounds: 1,
  secondsPerMeasurement: 1,
  warmUpSeconds: 0.5,
  feedDocuments: 2_000,
  syncDocuments: 1_000,
  replicatedDocuments: 5_000,
  storedDocuments: 20_000,
  grownDocuments: 20_000,
  branches: 500,
  indexedDocuments: 5_000,
  groupDocuments: 2_000,
  groupWarmUpSeconds: 1,
  turns: { warmUpSeconds: 1, leadInSeconds: 0.25, seconds: 0.5 },
  programs: { orders: 2_000, warmUpCalls: 50, leadInSeconds: 0.02, seconds: 0.2 },
  delivery: { warmUpEdits: 100, leadInEdits: 3, timedEdits: 10 },
  cards: 5_000,
  rooms: { seconds: 2, countMax: 80 },
  hints: 2_000,
  people: 300,
  agedSizes: [100, 1_000],
  devices: 270,
  sharedDatabases: 3_000,
  photos: 5,
  backedUpDocuments: 2_000,
  idleSeconds: 0.5,
  fullSize: false,
};

const ownSystems = ['tercet', 'tercet-client'];
const systems = [
  ...ownSystems,
  'pouchdb-server',
  'couchdb',
  'mongodb',
  'etcd-npm',
  'hocuspocus',
  'dexie',
  ...clusterPeers,
];

export const usage = `npm run bench -- [options]
  --quick            small and short: shows that everything works, proves no target
  --only a,b         only these parts
  --systems a,b      only these of ${systems.join(', ')}
  --against COMMIT   compare with the nodes and clients of that commit, in turns, and with no other system
  --works a,b        of the part programs: only these of ${allWorks.join(', ')}
  --rounds N         rounds per measurement; the median counts
  --documents N      of the part growth: a multiple of 5000 (default ${fullSizes.grownDocuments})
  --strategy a,b     of ${benchStrategies.join(', ')}: people and rooms take the first,
                     returning and tombstones take each (default: all)
  --sizes N,N        databases of returning, deleted documents of tombstones: multiples of 100 (default ${fullSizes.agedSizes})
  --data DIR         where to make data directories (default: the temporary directory)
  --profile DIR      leave CPU profiles of Tercet there, and say what took the time
  --no-results       print only, write no file
  --help`;

/** @throws Error with a sentence for the user when an option is unknown or names nothing. */
export function readSettings(parameters: readonly string[], partNames: readonly string[]): BenchSettings | 'help' {
  const { values } = parseArgs({
    args: [...parameters],
    options: {
      quick: { type: 'boolean', default: false },
      only: { type: 'string' },
      systems: { type: 'string' },
      against: { type: 'string' },
      works: { type: 'string' },
      rounds: { type: 'string' },
      documents: { type: 'string' },
      strategy: { type: 'string' },
      sizes: { type: 'string' },
      data: { type: 'string' },
      profile: { type: 'string' },
      'no-results': { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return 'help';
  const size = values.quick ? quick : fullSizes;
  const rounds = values.rounds === undefined ? size.rounds : Number(values.rounds);
  if (!Number.isInteger(rounds) || rounds < 1) throw new Error('--rounds wants a whole number from 1');
  const grownDocuments = Number(values.documents ?? size.grownDocuments);
  if (!(grownDocuments > 0 && grownDocuments % 5_000 === 0)) throw new Error('--documents wants a multiple of 5000');
  const agedSizes = [...new Set(values.sizes?.split(',').map(Number) ?? size.agedSizes)].sort((a, b) => a - b);
  if (!agedSizes.every((each) => each > 0 && each % 100 === 0)) throw new Error('--sizes wants multiples of 100');
  const strategies = choose('--strategy', values.strategy, benchStrategies);
  const { against } = values;
  if (against !== undefined && values.profile !== undefined) throw new Error('choose either --against or --profile');
  return {
    ...size,
    against,
    works: choose('--works', values.works, allWorks),
    agedSizes,
    strategies,
    grownDocuments,
    fullSize: size.fullSize && values.profile === undefined,
    rounds,
    parts: choose('--only', values.only, partNames),
    systems: choose('--systems', values.systems, against === undefined ? systems : ownSystems),
    peopleStrategy: strategies[0]!,
    directory: values.data,
    writeResults: !values['no-results'] && values.profile === undefined,
    profileDirectory: values.profile,
  };
}

function choose<Name extends string>(
  option: string,
  wanted: string | undefined,
  known: readonly Name[],
): readonly Name[] {
  if (wanted === undefined) return known;
  const chosen = wanted.split(',') as Name[];
  const stranger = chosen.find((name) => !known.includes(name));
  if (stranger !== undefined) throw new Error(`${option} ${stranger}: choose from ${known.join(', ')}`);
  return chosen;
}
