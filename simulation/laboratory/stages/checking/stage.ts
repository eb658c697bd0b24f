/**
 * A group whose copies can go wrong, and `tercet check` on it. The digests, the verdict and the plan of repairs are production code;
 * the walk around them is a model. A check ends without a verdict when a node does not answer.
 *
 *     digests of ranges ─► lists of the ranges that differ ─► three readings of the suspects ─► verdict ─► repair
 */

import { type InspectedCopy, judgeDocumentCopies } from '../../../../src/core/check/odd-copies.ts';
import { planRepairs } from '../../../../src/core/check/repair-plan.ts';
import {
  areDigestsEqual,
  type DocumentDigest,
  digestOfDocumentRange,
  digestOfLeafContent,
  findSuspectIds,
} from '../../../../src/core/check/replica-digests.ts';
import { digest128 } from '../../../digest.ts';
import type { Callback } from '../../../world.ts';
import { namesOf } from '../../engine/stage.ts';
import type { LabMessage, NodeState } from '../../happening.ts';
import { SingleLeaderStage } from '../single-leader/stage.ts';
import { checkingWords } from './words.ts';

/** Each step starts something, and the walk goes on when that calls back. */
type Walk<Result = void> = Generator<Callback<[resume: Callback]>, Result, void>;
type MessageKind = keyof typeof checkingWords;

/** The ids before this one are the first range, and the others the second. */
const boundary = 'n';
const ranges = [(id: string) => id < boundary, (id: string) => id >= boundary];
const shownDigits = 4;
/** All replicas belong to one log. */
const group = 'cluster';

const digestOfText = (text: string) =>
  digestOfLeafContent({ body: new TextEncoder().encode(text), attachments: [] }, digest128);

export class CheckingStage extends SingleLeaderStage {
  override readonly messages = checkingWords;
  /** Shown until the node applies a further entry, which may outdate them. */
  readonly #digests = new Map<string, { readonly index: number; readonly digests: readonly string[] }>();
  readonly #odd = new Map<string, NonNullable<NodeState['odd']>>();
  #requests = 0;

  override look(name: string) {
    const [state, given, odd] = [super.look(name), this.#digests.get(name), this.#odd.get(name)];
    const digests = given?.index === this.machine(name).applied()?.index ? given?.digests : undefined;
    return state && { ...state, ...(digests && { digests }), ...(odd && { odd }) };
  }

  damage(name: string, document: string, text: string): void {
    const value = this.machine(name).applied()?.documents.get(document);
    if (value !== undefined) this.values.changeAt(name, value, text);
  }

  check(name: string, repairs: boolean): void {
    const process = this.machine(name).process();
    const walk = this.#check(name, repairs);
    const resume = () => process?.run(() => walk.next().value?.(resume));
    resume();
  }

  *#check(asker: string, repairs: boolean): Walk {
    const nodes = namesOf(this.surroundings.setup, 'node');
    this.#odd.delete(asker);
    const digests = yield* this.#ask(asker, nodes, ['digests_request', 'digests'], (name) => {
      const all = ranges.map((has) => digestOfDocumentRange(this.#list(name, has), digest128)!);
      const { index } = this.machine(name).applied()!;
      this.#digests.set(name, { index, digests: all.map((digest) => digest.slice(0, shownDigits)) });
      return all;
    });
    const differing = ranges.filter((_, at) => !areDigestsEqual(digests.map((own) => own[at])));
    if (differing.length === 0) return void this.#odd.set(asker, []);
    const lists = yield* this.#ask(asker, nodes, ['list_request', 'list'], (name) =>
      differing.flatMap((has) => this.#list(name, has)),
    );
    const verdicts = yield* this.#judge(asker, nodes, findSuspectIds(lists));
    const copies = verdicts.flatMap(({ id, odd }) => odd.map(({ node }) => ({ node, document: id })));
    this.#odd.set(asker, copies);
    if (!repairs) return;
    const replicas = nodes.map((node) => ({ node, group, logged: true }));
    for (const { from, replica } of planRepairs(replicas, verdicts)) yield* this.#repair(asker, replica.node, from[0]!);
  }

  *#judge(asker: string, nodes: readonly string[], suspects: readonly string[]) {
    const read = () =>
      this.#ask(asker, nodes, ['reading_request', 'reading'], (name) => suspects.map((id) => this.#inspect(name, id)));
    const first = yield* read();
    const caughtUpOnce = yield* this.#catchUp(asker, nodes);
    const second = yield* read();
    const caughtUpTwice = yield* this.#catchUp(asker, nodes);
    const third = yield* read();
    return suspects.flatMap((id, at) => {
      const replicas = nodes.map((node, place) => ({
        node,
        group,
        readings: [first[place]![at]!, second[place]![at]!, third[place]![at]!] as const,
      }));
      const verdict = judgeDocumentCopies(replicas, { hasCaughtUp: caughtUpOnce && caughtUpTwice });
      return verdict ? [{ id, ...verdict }] : [];
    });
  }

  /** A linearizable read waits until its node has applied all that is committed. */
  *#catchUp(asker: string, nodes: readonly string[]): Walk<boolean> {
    const read = {
      document: this.surroundings.setup.document,
      level: 'linearizable',
      after: 0,
      staleMsMax: 0,
    } as const;
    const outcomes = yield* this.#call<boolean>(asker, nodes, ['catch_up', 'caught_up'], (name, answer) =>
      this.machine(name).read(read, ({ kind }) => answer(kind !== 'refused')),
    );
    return !outcomes.includes(false);
  }

  /** As in production, a replica that a log writes is fetched as a whole. */
  *#repair(asker: string, node: string, source: string): Walk {
    yield* this.#call(asker, [node], ['repair', 'repaired'], (_, answer) => {
      const process = this.machine(node).process()!;
      this.#send(node, source, { kind: 'replica_request' }, () => {
        const stored = [...this.machine(source).applied()!.documents.values()];
        const values = stored.map((value) => this.values.textOf(value, source));
        this.#send(source, node, { kind: 'replica', values }, () =>
          process.run(() => {
            for (const [at, value] of stored.entries()) this.values.changeAt(node, value, values[at]!);
            answer(true);
          }),
        );
      });
    });
  }

  #list(name: string, has: (id: string) => boolean): readonly DocumentDigest[] {
    const ids = [...this.machine(name).applied()!.documents.keys()].filter(has).sort();
    return ids.map((id) => ({
      id,
      leaves: this.#inspect(name, id).leaves.map(({ digest, revision }) => ({ revision, digest })),
    }));
  }

  /** A revision is named after the bytes that were written. Only bytes go wrong here, so no replica keeps a leaf that another has ended. */
  #inspect(name: string, id: string): InspectedCopy {
    const value = this.machine(name).applied()!.documents.get(id);
    if (value === undefined) return { leaves: [], ended: [], tombstones: [], mayHaveForgotten: false };
    const [written, digest] = [digestOfText(this.values.textOf(value)), digestOfText(this.values.textOf(value, name))];
    const leaf = { revision: `${value}-${written}`, digest, isProven: digest === written };
    return { leaves: [leaf], ended: [], tombstones: [], mayHaveForgotten: false };
  }

  #ask<Answer>(
    asker: string,
    nodes: readonly string[],
    kinds: [MessageKind, MessageKind],
    work: (name: string) => Answer,
  ) {
    return this.#call<Answer>(asker, nodes, kinds, (name, answer) => answer(work(name)));
  }

  /** Gives the answers in the order of the nodes. */
  *#call<Answer>(
    asker: string,
    nodes: readonly string[],
    [question, reply]: [MessageKind, MessageKind],
    work: (name: string, answer: Callback<[Answer]>) => void,
  ): Walk<readonly Answer[]> {
    const answers = new Map<string, Answer>();
    const request = ++this.#requests;
    yield (resume) => {
      for (const name of nodes)
        this.#send(asker, name, { kind: question, detail: { request } }, () =>
          work(name, (answer) =>
            this.#send(name, asker, { kind: reply, detail: { request, answer } }, () => {
              if (answers.set(name, answer).size === nodes.length) resume();
            }),
          ),
        );
    };
    return nodes.map((name) => answers.get(name)!);
  }

  #send(from: string, to: string, said: Partial<LabMessage> & { readonly kind: MessageKind }, arrive: Callback): void {
    if (from === to) return arrive();
    const message = { topic: 'repair', values: [], ...said } as const;
    this.surroundings.lines.send(from, to, message, () => this.machine(to).process()?.run(arrive));
  }
}
