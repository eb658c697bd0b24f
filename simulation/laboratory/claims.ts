/**
 * What the text of a chapter says about its run, in a form that a test can check. A claim is a part of a fact:
 *
 *     "n2 refuses the entry"      { arrived: 'append_request', to: 'n2', epoch: 1 }, { sent: 'fenced', from: 'n2' }
 *     "both have Seoul"           [{ node: 'n2', values: ['Seoul'] }, { node: 'n3', values: ['Seoul'] }]
 *
 * Scripts wait for events in the same words.
 */

import type { LabClientResponse, LabEvent, LabEventOf, NodeState } from './happening.ts';
import type { LabAction } from './setup.ts';

export interface ChapterClaims {
  /** Events since the chapter before. */
  readonly before?: ClaimSequence;
  /** The states that the picture shows at this chapter. */
  readonly now?: readonly Pattern<StateFact>[];
  /** Events until the next chapter. */
  readonly after?: ClaimSequence;
}

/** Events in this order. Those of an inner list come in any order, and `never` holds for the whole stretch. */
export type ClaimSequence = readonly (EventClaim | readonly EventClaim[] | { readonly never: EventClaim })[];

export type EventClaim = Pattern<Fact>;

/** Each member is a value or a test of the value. A list equals another one with the same items in any order. */
type Pattern<Whole> = Whole extends unknown
  ? { readonly [Key in keyof Whole]?: Whole[Key] | ((value: NonNullable<Whole[Key]>) => boolean) }
  : never;

type Fact =
  | {
      readonly did: LabAction['kind'];
      readonly node?: string;
      readonly client?: string;
      readonly value?: string;
    }
  | (MessageFact & ({ readonly sent: string } | { readonly arrived: string } | { readonly lost: string }))
  | StateFact
  | AnswerFact;

interface MessageFact {
  readonly from: string;
  readonly to: string;
  readonly epoch: number | undefined;
  readonly values: readonly string[];
}

interface StateFact extends Pick<NodeState, 'status' | 'role' | 'kept' | 'sources' | 'digests'> {
  readonly node: string;
  readonly epoch?: number | undefined;
  /** Of all documents. */
  readonly values: readonly string[];
  readonly branches: readonly string[];
  /** Each is a node and a document, with a space between them. */
  readonly odd: readonly string[] | undefined;
  /** The values of the entries in their order, with spaces between them. */
  readonly log: string;
  readonly committed: string;
  readonly revisions: readonly string[];
  /** The number of parents of each revision. */
  readonly parents: readonly number[];
}

interface AnswerFact extends Pick<LabClientResponse, 'outcome' | 'values' | 'copies'> {
  readonly told: string;
  readonly by: string;
  readonly ms: number;
}

export function fits(claim: EventClaim, fact: Fact | undefined): boolean {
  const given = new Map(Object.entries(fact ?? {}));
  return Object.entries(claim).every(([key, wanted]) => {
    const value = given.get(key);
    if (value === undefined) return false;
    if (typeof wanted === 'function') return wanted(value);
    return Array.isArray(wanted) ? `${wanted.toSorted()}` === `${value.toSorted()}` : wanted === value;
  });
}

/** Undefined: no text speaks of such a happening. */
export function factOf(happening: LabEvent, events: readonly LabEvent[]): Fact | undefined {
  switch (happening.kind) {
    case 'acted':
      return { did: happening.action.kind, ...happening.action };
    case 'sent':
      return { sent: happening.message.kind, ...messageFact(happening) };
    case 'arrived':
    case 'lost': {
      const sent = events[happening.sent] as LabEventOf<'sent'>;
      const { kind } = sent.message;
      return { ...(happening.kind === 'lost' ? { lost: kind } : { arrived: kind }), ...messageFact(sent) };
    }
    case 'changed':
      return stateFact(happening.node, happening.state);
    case 'answered': {
      const { asked, copies, node, outcome, values } = happening.answer;
      const ms = Math.round((happening.at - events[asked]!.at) / 1_000);
      return { told: happening.client, by: node, outcome, values, copies, ms };
    }
    default:
      return undefined;
  }
}

function messageFact({ from, message: { epoch, values }, to }: LabEventOf<'sent'>): MessageFact {
  return { from, to, epoch, values };
}

export function stateFact(node: string, { documents, log = [], odd, ...state }: NodeState): StateFact {
  const textOf = (cells: typeof log) => cells.flatMap(({ value }) => value ?? []).join(' ');
  const revisions = documents.flatMap(({ graph = [] }) => graph);
  return {
    ...state,
    node,
    values: documents.flatMap(({ values }) => values),
    branches: documents.flatMap(({ branches = [] }) => branches),
    odd: odd?.map((copy) => `${copy.node} ${copy.document}`),
    log: textOf(log),
    committed: textOf(log.filter(({ isCommitted }) => isCommitted)),
    revisions: revisions.map(({ revision }) => revision),
    parents: revisions.map(({ parents }) => parents.length),
  };
}

/** The same claim for each of these nodes. */
export function each(nodes: readonly string[], state: Pattern<StateFact>): Pattern<StateFact>[] {
  return nodes.map((node) => ({ ...state, node }));
}

/** A test of the number of copies. */
export function counting(count: number): (copies: readonly string[]) => boolean {
  return ({ length }) => length === count;
}
