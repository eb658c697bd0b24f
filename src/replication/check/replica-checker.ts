/** A node's part in the comparison of replicas: it coordinates steps for `/_check` and the daily check, and answers those of other nodes. */

import { databaseNotFoundError, failure, TercetError } from '../../core/errors/errors.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { awaitUnlessAborted } from '../../core/runtime/timeouts.ts';
import {
  addOutcomeToCheckRecord,
  type CheckOutcome,
  type CheckRecord,
  checkRecordId,
  type DifferingDatabase,
  readCheckRecord,
} from '../../storage/database/check-record.ts';
import type { MemberReleases } from '../cluster/member-releases.ts';
import { clusterWideDatabaseIdentityOf } from '../log/catalog/replication-choice.ts';
import type { PeerInbox } from '../peers/inbox.ts';
import type { MessageCodec } from '../peers/json-shapes.ts';
import { PeerRequestError } from '../peers/peer-link.ts';
import { type PeerRequester, sendPeerRequest } from '../peers/typed-requests.ts';
import type { LeaderlessServices } from '../services/leaderless-services.ts';
import type {
  CheckStep,
  CompareDatabases,
  LeafRequest,
  RepairRequest,
  ReplicaCheckService,
} from '../services/replica-check.ts';
import {
  type AskReplica,
  type CheckRequest,
  type CheckResponseOf,
  checkResponseShapes,
  replicaCheckPeerRequest,
} from './check-messages.ts';
import { type CheckResponderContext, respondToCheckRequest } from './check-responder.ts';
import { checkDatabases } from './check-run.ts';
import { CheckStepRunner, endlessLagGap } from './check-step.ts';

export interface ReplicaCheckerContext extends Omit<CheckResponderContext, 'signal'> {
  readonly self: string;
  readonly clock: Clock;
  readonly log: Logger;
  readonly inbox: Pick<PeerInbox, 'handleRequest'>;
  readonly transport: PeerRequester;
  /** The other members that keep documents. */
  readonly peers: () => readonly string[];
  readonly leader: () => string | undefined;
  readonly releases: Pick<MemberReleases, 'runsAtLeast'>;
  readonly leaderless: Pick<LeaderlessServices, 'placementOf'>;
}

const earlierReleaseGap = 'It runs a release before 0.6.0.';

export class ReplicaChecker implements ReplicaCheckService {
  readonly #context: ReplicaCheckerContext & CheckResponderContext;
  readonly #closing = new AbortController();
  #recording: Promise<unknown> = Promise.resolve();

  constructor(context: ReplicaCheckerContext) {
    this.#context = { ...context, signal: this.#closing.signal };
    context.inbox.handleRequest(replicaCheckPeerRequest, (_, request) => this.#respond(request));
  }

  close(): void {
    this.#closing.abort(failure('service_unavailable', 'It is being stopped.'));
  }

  /** @param msMax the step ends with the first page that takes it beyond this time */
  async step(database: string, after: string | undefined, msMax = 1_000): Promise<CheckStep> {
    const { clock, databases, leaderless, peers, self } = this.#context;
    const identity = this.#identityOf(database);
    const placement = leaderless.placementOf(database);
    const members = databases.replication(database).reference === undefined ? [self] : [self, ...peers()];
    const deadline = clock.monotonic() + msMax;
    const step = await new CheckStepRunner({
      ask: this.#askAbout(database),
      nodes: members.filter((node) => placement?.owners.includes(node) ?? true).sort(),
      mayCatchUp: placement?.settings.antiEntropy !== false,
      isTimeOver: () => clock.monotonic() >= deadline,
    }).run(after);
    // The database was switched, or deleted and created again, while the step ran.
    return this.#identityOf(database) === identity ? step : this.step(database, after, msMax);
  }

  /** Undefined: the database has been deleted. */
  stepIfPresent(database: string, after: string | undefined, msMax?: number): Promise<CheckStep | undefined> {
    return this.step(database, after, msMax).catch((error: unknown) => {
      if (error instanceof TercetError && !this.#context.databases.has(database)) return undefined;
      throw error;
    });
  }

  readonly compare: CompareDatabases = async (databases, { isWanted, onProgress, signal }) => {
    const gaps = new Map<string, string>();
    let documents = 0;
    let isEnded = false;
    const step = async (database: string, after: string | undefined) => {
      isEnded ||= !isWanted();
      const result = isEnded ? undefined : await awaitUnlessAborted(signal, () => this.stepIfPresent(database, after));
      // No further try would close the other gaps.
      const gap = result?.gaps.find((each) => each !== endlessLagGap && !each.endsWith(earlierReleaseGap));
      if (gap !== undefined) gaps.set(database, gap);
      documents += result?.documents ?? 0;
      onProgress?.(documents);
      return result;
    };
    const { differing } = await checkDatabases(databases, { databasesAtOnce: 4, step });
    await awaitUnlessAborted(signal, () => this.#recordAtLeader(differing));
    return isEnded || signal.aborted ? undefined : { differing, gaps };
  };

  readLeaf({ database, node, ...leaf }: LeafRequest): ReturnType<ReplicaCheckService['readLeaf']> {
    return this.#askAbout(database)(node, 'leaf', leaf);
  }

  async repair({ database, documents, from, node }: RepairRequest): Promise<void> {
    if (from.length === 0 || from.includes(node)) throw failure('bad_request', '`from` must name other nodes.');
    await this.#askAbout(database)(node, 'repair', { documents, from });
  }

  /** One after the other, because each outcome is added to the record of the one before. */
  record(outcome: CheckOutcome): Promise<CheckRecord> {
    const recorded = this.#recording.then(() => this.#recordAlone(outcome));
    this.#recording = recorded.catch(() => undefined);
    return recorded;
  }

  /** The caller acts on the differences in any case. The record lets status and metrics show them. */
  async #recordAtLeader(differing: readonly DifferingDatabase[]): Promise<void> {
    const { leader, log, self } = this.#context;
    try {
      for (const { database, ...found } of differing)
        await this.#askAbout(database)(leader() ?? self, 'record', { ...found, nodes: [...found.nodes] });
    } catch (err) {
      if (!(err instanceof TercetError)) throw err;
      log.warn({ err }, 'a difference between replicas is not recorded');
    }
  }

  async #recordAlone(outcome: CheckOutcome): Promise<CheckRecord> {
    const { clock, databases } = this.#context;
    if (!databases.has('_users'))
      throw failure('precondition_failed', 'The record of checks needs the database _users.');
    const users = databases.get('_users');
    await users.readable(checkRecordId);
    const record = addOutcomeToCheckRecord(readCheckRecord(databases), outcome, clock.now());
    await users.replaceLocal({ id: checkRecordId, named: undefined, body: Buffer.from(JSON.stringify(record)) });
    return record;
  }

  async #respond(request: CheckRequest): Promise<object> {
    if (request.op === 'record') {
      const { database, documents, nodes } = request;
      await this.record({ databases: [database], complete: false, differing: [{ database, documents, nodes }] });
      return {};
    }
    const response = await respondToCheckRequest(this.#context, request);
    if (request.op === 'repair') {
      const { database, from } = request;
      this.#context.log.warn({ database, from }, 'odd copies of documents were replaced by those of other nodes');
    }
    return response;
  }

  #identityOf(database: string): string {
    const { databases } = this.#context;
    if (!databases.has(database)) throw databaseNotFoundError();
    return clusterWideDatabaseIdentityOf(databases, database);
  }

  #askAbout(database: string): AskReplica {
    const { releases, self, transport } = this.#context;
    const identity = this.#identityOf(database);
    return async (node, op, fields) => {
      if (node !== self && releases.runsAtLeast(node, '0.6.0') === false)
        throw failure('service_unavailable', `${node}: ${earlierReleaseGap}`);
      const request = { ...fields, op, database, identity } as CheckRequest;
      const message = { ...replicaCheckPeerRequest, response: checkResponseShapes[op] as MessageCodec<object> };
      try {
        const asking = node === self ? this.#respond(request) : sendPeerRequest(transport, node, message, request);
        return (await asking) as CheckResponseOf<typeof op>;
      } catch (error) {
        throw explainFailure(node, error);
      }
    };
  }
}

function explainFailure(node: string, error: unknown): unknown {
  if (error instanceof TercetError) return failure('service_unavailable', `${node}: ${error.reason}`);
  if (!(error instanceof PeerRequestError)) return error;
  // A refusal names its node.
  return failure('service_unavailable', error.kind === 'refused' ? error.message : `${node}: It does not answer.`);
}
