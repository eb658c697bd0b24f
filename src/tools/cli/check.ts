/** The CLI command `tercet check`, run by main.ts: compares the replicas of a running cluster, and repairs odd copies. */

import {
  type CheckedReplica,
  type DocumentDifference,
  oddDocumentAt,
  planRepairs,
} from '../../core/check/repair-plan.ts';
import { OptionsError } from '../../core/config/config.ts';
import { type CheckRunResult, checkDatabases } from '../../replication/check/check-run.ts';
import { keepOddCopies } from '../admin/odd-copies-file.ts';
import { createReplicaCheckClient, type ReplicaCheckClient } from '../admin/replica-check-client.ts';
import { NodeAdminRequestError } from '../admin/running-node-client.ts';
import { formatCount, formatCountWithNoun } from '../reporting/counts.ts';
import { nodeConnectionFlags } from './input/connection-flags.ts';
import { type CliFlagTable, formatCommandHelp, unknownCliNameError } from './input/flags.ts';
import { formatCheckSummary, formatDocumentDifference } from './output/check-text.ts';
import { type CliCommandContext, runCliCommandAgainstNode } from './run-command.ts';

const oddCopiesFileDefault = 'tercet-odd-copies.jsonl';
const incompleteExitCode = 3;
/** A small database costs little more than its round trips. */
const databasesAtOnce = 4;

const flags = {
  database: { value: 'NAME', help: 'Compare only this database. May be repeated.', repeatable: true },
  repair: { help: 'Replace each odd copy by the right one, where the evidence tells which that is.' },
  'odd-copies': {
    value: 'FILE',
    help: `The file to which --repair first appends the odd copies (default ${oddCopiesFileDefault}).`,
  },
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;

const description = `Compares the documents and attachments of all replicas, while the cluster takes writes. It names each
document that differs, and the node with the odd copy. A replica that only lags is no difference.
Any node takes this command. The nodes also compare by themselves once a day.

Exit status: 0 all replicas are equal · 1 some differ, or no answer · 2 not understood ·
3 no difference was found, but not every replica could be compared.`;

const epilog = `  tercet check
  tercet check --database orders --repair`;

/** @returns the exit code @throws OptionsError */
export function runCheckCommand(argv: readonly string[]): Promise<number> {
  const help = formatCommandHelp('tercet check [flags]', description, flags, epilog);
  return runCliCommandAgainstNode(argv, { flags, operands: [], help }, (command) => new CheckCommand(command).run());
}

interface DatabaseFindings {
  readonly replicas: readonly CheckedReplica[];
  readonly differences: DocumentDifference[];
  /** The ways in which these differences split the nodes into odd and right ones. */
  readonly nodeSplits: Set<string>;
}

class CheckCommand {
  readonly #command: CliCommandContext;
  readonly #client: ReplicaCheckClient;
  /** A plain check keeps one difference for each split of the nodes, so that it needs no more memory for more differences. */
  readonly #findings = new Map<string, DatabaseFindings>();
  /** The databases that each gap concerns. */
  readonly #gaps = new Map<string, Set<string>>();
  #documents = 0;
  #replicasMax = 0;

  constructor(command: CliCommandContext) {
    this.#command = command;
    this.#client = createReplicaCheckClient(command.node);
  }

  async run(): Promise<number> {
    const { values } = this.#command;
    if (values.has('odd-copies') && !values.has('repair')) throw new OptionsError('--odd-copies needs --repair.');
    const all = await this.#client.listDatabases();
    const named = values.get('database');
    const unknown = named?.find((name) => !all.includes(name));
    if (unknown !== undefined) throw unknownCliNameError('database', `"${unknown}"`, all);
    const databases = [...new Set(named ?? all)];
    let result = await this.#compare(databases);
    const counts = { databases: databases.length, documents: this.#documents, replicasMax: this.#replicasMax };
    if (values.has('repair')) result = await this.#repairAndCompareAgain(result);
    await this.#client
      .record({ ...result, databases: named })
      .catch(this.#warn('The cluster has not recorded this check'));
    const canRepair =
      !values.has('repair') &&
      [...this.#findings.values()].some((each) => planRepairs(each.replicas, each.differences).length > 0);
    this.#print(formatCheckSummary({ ...counts, ...result, gaps: this.#gaps, canRepair }));
    return result.differing.length > 0 ? 1 : result.complete ? 0 : incompleteExitCode;
  }

  #compare(databases: readonly string[]): Promise<CheckRunResult> {
    let finished = 0;
    const step = async (database: string, after: string | undefined) => {
      const result = await this.#client.step(database, after);
      const { differences = [], documents = 0, gaps = [], next, replicas = [] } = result ?? {};
      if (next === undefined) finished += 1;
      this.#documents += documents;
      this.#replicasMax = Math.max(this.#replicasMax, replicas.length);
      for (const gap of gaps) this.#gaps.set(gap, (this.#gaps.get(gap) ?? new Set()).add(database));
      for (const difference of differences) this.#found(database, replicas, difference);
      const done = `${formatCount(finished)} of ${formatCountWithNoun(databases.length, 'database')}`;
      this.#command.progress.show(`Comparing: ${done}, ${formatCountWithNoun(this.#documents, 'document')}`);
      return result;
    };
    return checkDatabases(databases, { databasesAtOnce, step });
  }

  #found(database: string, replicas: readonly CheckedReplica[], difference: DocumentDifference): void {
    this.#print(formatDocumentDifference(database, difference));
    const findings = this.#findings.get(database) ?? { replicas, differences: [], nodeSplits: new Set() };
    this.#findings.set(database, findings);
    const split = JSON.stringify([[...new Set(difference.odd.map(({ node }) => node))].sort(), difference.right]);
    if (this.#command.values.has('repair') || !findings.nodeSplits.has(split)) findings.differences.push(difference);
    findings.nodeSplits.add(split);
  }

  async #repairAndCompareAgain(first: CheckRunResult): Promise<CheckRunResult> {
    const repaired: string[] = [];
    for (const [database, findings] of this.#findings)
      if (await this.#repair(database, findings)) repaired.push(database);
    if (repaired.length === 0) return first;
    this.#documents = 0;
    const again = await this.#compare(repaired);
    const others = first.differing.filter(({ database }) => !repaired.includes(database));
    return { complete: first.complete && again.complete, differing: [...others, ...again.differing] };
  }

  /** @returns whether a replica was repaired */
  async #repair(database: string, { differences, replicas }: DatabaseFindings): Promise<boolean> {
    const path = this.#command.values.get('odd-copies')?.[0] ?? oddCopiesFileDefault;
    // The part that was not compared may have documents whose only right copy a repair would replace.
    const hasGap = [...this.#gaps.values()].some((databases) => databases.has(database));
    let hasRepaired = false;
    for (const repair of hasGap ? [] : planRepairs(replicas, differences)) {
      const { from, replica } = repair;
      const { logged, node } = replica;
      const count = formatCountWithNoun(repair.differences.length, 'document');
      this.#command.progress.show(`Repairing ${count} of ${database} at ${node}`);
      const attempt = async () => {
        const kept = await keepOddCopies(path, this.#client, { ...repair, database });
        const documents = logged ? [] : repair.differences.map((difference) => oddDocumentAt(node, difference));
        await this.#client.repair({ database, node, from, documents });
        const where = kept === 0 ? '' : ` ${path} keeps the odd ${kept === 1 ? 'copy' : 'copies'}.`;
        this.#print(`Repaired ${count} of ${database} at ${node} from ${from.join(', ')}.${where}`);
        hasRepaired = true;
      };
      await attempt().catch(this.#warn(`${database} was not repaired at ${node}`));
    }
    return hasRepaired;
  }

  #warn(what: string): (error: unknown) => void {
    return (error) => {
      if (!(error instanceof NodeAdminRequestError)) throw error;
      this.#command.progress.print(`tercet: ${what}: ${error.message}`);
    };
  }

  #print(line: string): void {
    this.#command.progress.clear();
    process.stdout.write(`${line}\n`);
  }
}
