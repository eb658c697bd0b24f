/** Drives the removal of a node at both ends. The pure core (replication/removal.ts) decides, and this file asks, waits and explains. */

import { someNames } from '../database/some-names.ts';
import { failure, TercetError } from '../errors/errors.ts';
import type { Inbox } from '../peers/inbox.ts';
import type { ValueOf } from '../peers/json-shapes.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import { type Extent, pollMs } from '../replication/extents.ts';
import {
  foresee,
  isNeededByRegion,
  isRegionSafe,
  type Lack,
  type Owned,
  type RemovalEffect,
  type RemovalResults,
  remove,
  type Steps,
  type Verdict,
  type WriteGate,
} from '../replication/removal.ts';
import { pause } from '../runtime/pause.ts';
import type { Random } from '../runtime/ports.ts';
import { eachSideBySide } from '../runtime/side-by-side.ts';
import type { LeaderlessServices } from '../services/leaderless-services.ts';
import type { Departures, OwnersService } from '../services/services.ts';
import { type CopyProgressContext, departureMessage, type NodeCopyProgress } from './copy-progress.ts';

/** The owners of so many leaderless databases are asked at the same time. */
const askedAtOnce = 64;
const shownMax = 3;

export interface DeparturesContext
  extends Pick<CopyProgressContext, 'clock' | 'databases' | 'members' | 'region' | 'self'> {
  readonly copyProgress: NodeCopyProgress;
  readonly gate: WriteGate;
  /** Closes the live editors and stores their texts. Returns the databases with texts that are still only in memory. */
  readonly storeLiveTexts: () => Promise<readonly string[]>;
  readonly leaderless: Pick<LeaderlessServices, 'compareAll' | 'place' | 'standingsOf'>;
  readonly ownersWanted: OwnersService['wanted'];
  readonly inbox: Inbox;
  readonly transport: Pick<PeerTransport, 'linkState'>;
  readonly random: Random;
}

export class NodeDepartures implements Departures {
  readonly #context: DeparturesContext;
  /** The attempts that close the gate once the live texts have passed it. */
  readonly #closing = new Set<string | undefined>();

  constructor(context: DeparturesContext) {
    this.#context = context;
    context.inbox.answer(departureMessage, async (_, question) => ({
      extents: await this.#answer(question),
    }));
  }

  isLeaving(): boolean {
    return this.#closing.size > 0 || this.#context.gate.isClosed;
  }

  async remove(node: string, change: () => Promise<void>): Promise<'copied' | 'silent'> {
    let changing: Promise<void> | undefined;
    const verdict = await this.#drive(node, remove(node, this.#context.random.hex(8)), () => {
      changing = change();
      return changing.then(() => 'removed', outcomeAfter);
    });
    // The error of the change has waited until the core has opened the node again.
    await changing;
    if (verdict instanceof TercetError) throw verdict;
    return verdict;
  }

  foresee(node: string): Promise<'copied' | 'silent' | TercetError> {
    return this.#drive(node, foresee(node), async () => 'refused');
  }

  async #drive(node: string, steps: Steps<Verdict>, change: () => Promise<RemovalResults['remove']>) {
    for (let step = steps.next(); ; ) {
      if (step.done === true) return explained(node, step.value);
      step = steps.next(await (step.value.kind === 'remove' ? change() : this.#perform(node, step.value)));
    }
  }

  async #perform(node: string, effect: Exclude<RemovalEffect, { readonly kind: 'remove' }>) {
    const { clock, copyProgress, self, transport } = this.#context;
    switch (effect.kind) {
      case 'look': {
        if (effect.afterMs > 0) await pause(clock, effect.afterMs);
        const isLinked = node === self || transport.linkState(node).kind === 'up';
        return { now: clock.monotonic(), isLinked, staying: copyProgress.membersBeside(node) };
      }
      case 'ask': {
        const { nodes, question, timeoutMs } = effect;
        return Promise.all(
          nodes.map((name) => (name === self ? this.#answer(question) : copyProgress.ask(name, question, timeoutMs))),
        );
      }
      case 'survey':
        return this.#ownedBy(node, effect);
    }
  }

  async #ownedBy(node: string, { asksOwners }: { readonly asksOwners: boolean }): Promise<readonly Owned[]> {
    const { databases, leaderless, members, ownersWanted } = this.#context;
    const wanted = ownersWanted();
    const kinds = new Map(members().map(({ kind, name }) => [name, kind]));
    const owned: Owned[] = [];
    await eachSideBySide(databases.names(), askedAtOnce, async (database) => {
      const { owners = [], standIns = [] } = leaderless.place(database) ?? {};
      if (!owners.includes(node)) return;
      const standings = asksOwners ? await leaderless.standingsOf(database) : undefined;
      const hasSuccessor = standIns.some((name) => name !== node && kinds.get(name) === 'voter');
      const isToGrow = owners.length === 1 && (wanted.get(database) ?? 1) > 1;
      owned.push({
        database,
        otherOwners: owners.filter((owner) => owner !== node),
        whole: owners.filter((owner) => standings?.get(owner)?.isWhole === true),
        awaitsOwner: hasSuccessor && (isToGrow || owners.some((owner) => !kinds.has(owner))),
      });
    });
    return owned;
  }

  async #answer(question: ValueOf<typeof departureMessage.request>): Promise<readonly Extent[]> {
    const { clock, copyProgress, gate, storeLiveTexts } = this.#context;
    switch (question.op) {
      case 'close': {
        this.#closing.add(question.attempt);
        const unstored = await storeLiveTexts().finally(() => {
          if (this.#closing.delete(question.attempt)) gate.close(question.attempt);
        });
        while (gate.isDraining) await pause(clock, pollMs);
        const failed = await this.#compareReplicas();
        const error = 'a live text could not be stored';
        return [...this.#takenAlong(), ...failed, ...unstored.map((database) => ({ database, place: 0, error }))];
      }
      case 'open':
        this.#closing.delete(question.attempt);
        gate.open(question.attempt);
        return [];
      case 'extent': {
        if (question.leaves !== true) return copyProgress.answer(question);
        const error = this.#reasonToStay(question.attempt);
        return error === undefined ? this.#takenAlong() : [{ database: '', place: 0, error, isNeeded: true }];
      }
      default:
        return copyProgress.answer(question);
    }
  }

  /** The nodes of a region have equal replicas, so mostly only the last one of them has anything to copy. */
  #takenAlong(): readonly Extent[] {
    return this.#context.copyProgress.extents({ withRegion: !isRegionSafe(this.#voters()) });
  }

  #reasonToStay(attempt: string | undefined): string | undefined {
    const { gate, self } = this.#context;
    if (attempt !== undefined && !gate.isClosedBy(attempt)) return `${self} has restarted, and may have new writes`;
    const voters = this.#voters();
    if (!isNeededByRegion(self, voters)) return undefined;
    return `The region of ${self} would have no majority without it: bring back ${voters.away.join(', ')}, or remove nodes that are gone for good first`;
  }

  #voters() {
    const { copyProgress, region, self } = this.#context;
    const { answering = [], voters: all = [] } = region() ?? {};
    const staying = all.filter((name) => copyProgress.membersBeside(self).includes(name));
    return { all, staying, away: staying.filter((name) => !answering.includes(name)) };
  }

  /** Copies documents that only this replica of a leaderless database has to the other owners. Returns the databases that failed. */
  async #compareReplicas(): Promise<readonly Extent[]> {
    const { databases, leaderless } = this.#context;
    const owned = databases.names().filter((name) => leaderless.place(name)?.isOwner === true);
    return [...(await leaderless.compareAll(owned))].flatMap(([database, rounds]): Extent[] => {
      const ended = rounds.filter(({ outcome }) => outcome !== 'failed');
      if (rounds.length === 0 || ended.some(({ isRejected }) => isRejected !== true)) return [];
      const text = `has some in ${database} that no other owner takes`;
      if (ended.length === rounds.length)
        return [{ database, place: 0, error: text, passedOver: { text, isMissing: true } }];
      const error = rounds.find((round) => round.error !== undefined)?.error ?? 'no other owner answers';
      return [{ database, place: 0, error }];
    });
  }
}

function outcomeAfter(error: unknown): RemovalResults['remove'] {
  return error instanceof TercetError && error.code !== 'write_outcome_unknown' ? 'refused' : 'unknown';
}

/** Turns an obstacle into the refusal that says what an operator can do. */
function explained(node: string, verdict: Verdict): 'copied' | 'silent' | TercetError {
  const notYet = (reason: string) =>
    failure('still_filling', `${reason}. Nothing was changed; ask again.`, { retryAfterSeconds: 1 });
  switch (verdict.kind) {
    case 'copied':
    case 'silent':
      return verdict.kind;
    case 'needed':
      return notYet(verdict.reason);
    case 'owners_behind':
      return notYet(`Other owners of ${someNames(verdict.databases)} do not have everything yet that ${node} has`);
    case 'behind':
      return notYet(`${node} still has changes that other nodes lack: ${shown(verdict.lacks)}`);
    case 'only_owner':
      return failure(
        'precondition_failed',
        `${node} alone holds ${someNames(verdict.databases)}, which would be lost: make another node an owner too (PUT /${verdict.databases[0]}/_replication with "owners"), delete it, or force the removal.`,
      );
    case 'only_owner_silent':
      return failure(
        'precondition_failed',
        `${node} does not answer, and alone holds ${someNames(verdict.databases)}: bring it back. If its disk is lost, force the removal, and run "tercet restore FILE --database NAME --replace" for each database.`,
      );
    case 'uncopied':
      return failure(
        'precondition_failed',
        `${node} has ${someNames(verdict.databases)}, which other nodes do not copy: save the documents that you need and delete it at ${node}, or force the removal.`,
      );
    case 'missing':
      return failure(
        'precondition_failed',
        `${node} has documents that others cannot take, and would take them with it: ${shown(verdict.lacks)}. Nothing was changed. ` +
          'Put the cause right, edit or delete these documents, and ask again; or give them up with --force (?force=true).',
      );
  }
}

function shown(lacks: readonly Lack[]): string {
  const texts = lacks.slice(0, shownMax).map(({ changes, database, error, node, of, passedOver }) => {
    if (passedOver !== undefined) return `${node} ${passedOver.text}`;
    const why = error === undefined ? '' : ` (${error})`;
    return of === 0 ? `${database}${why}` : `${node} lacks ${changes} of ${of} changes of ${database}${why}`;
  });
  return texts.join('; ') + (lacks.length > shownMax ? `, and ${lacks.length - shownMax} more` : '');
}
