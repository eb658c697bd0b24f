/**
 * Joins what each node recorded of a traced write into one timeline, correcting for the offsets of their clocks.
 * write-tracer.ts calls it to answer `GET /_cluster/traces/{id}`.
 *
 *     n1, by its clock    5,000 sent append to n2        ─┐    0 sent
 *     n2, 70,000 ahead   75,300 arrived append from n1   ─┘  300 arrived
 *
 * 1. Every event is a step that a node has recorded. A message of which one end is missing keeps only the other.
 * 2. All events of a node move by one amount, so the times between them stay as they were measured.
 * 3. Steps of other writes to the same document are left out.
 */

import {
  type NodeTraceRecord,
  type TimedTraceStep,
  type TracedMessageKind,
  tracedPendingWritePrefix,
  type WriteTrace,
  type WriteTraceEvent,
} from './trace.ts';

type NodeStep = TimedTraceStep & { readonly node: string };
type StepName = TracedMessageKind | 'request' | 'persisted' | 'applied' | 'answered';

const intakeSteps: readonly StepName[] = ['request', 'forward', 'copy'];
const confirmations: readonly StepName[] = ['persisted', 'accepted', 'stored'];

/** The arrivals and local steps after which a node takes each step. */
const leadingTo: Readonly<Record<StepName, readonly StepName[]>> = {
  request: [],
  forward: ['request', 'reply'],
  append: intakeSteps,
  insert: [...intakeSteps, 'refused', 'insert'],
  persisted: [...intakeSteps, 'append', 'insert'],
  accepted: ['persisted'],
  stored: ['insert', 'persisted'],
  refused: ['insert'],
  commit: confirmations,
  applied: [...confirmations, 'commit'],
  copy: ['persisted', 'applied'],
  news: ['persisted', 'applied'],
  reply: ['forward', ...confirmations],
  answered: ['request', ...confirmations],
};

/** Undefined without the record of the node that got the request. */
export function assembleWriteTrace(all: readonly NodeTraceRecord[]): WriteTrace | undefined {
  const first = all.find(({ clocks }) => clocks !== undefined);
  if (first === undefined) return undefined;
  const clocks = new Map(first.clocks);
  const records = all.filter(({ node }) => clocks.get(node));
  const seen = records.flatMap(({ node, sightings }) =>
    sightings.map((step): NodeStep => ({ ...step, node, at: step.at - clocks.get(node)!.ahead })),
  );
  const { edit, revision } = ownWrite(seen);
  const own = seen.filter(({ write }) => write === undefined || write === revision || write === edit);
  const sentOf = pairSendsWithArrivals(own);
  const shifts = shiftsFor(sentOf, records.length);
  const shiftOf = (node: string) => (shifts.get(node) ?? 0) - (shifts.get(first.node) ?? 0);
  const begin = first.sightings.find(({ kind }) => kind === 'request')?.at ?? 0;
  const uncertainties = records.map(({ node }) => clocks.get(node)!.uncertainty + Math.abs(shiftOf(node)));
  const states = new Map(records.map(({ node, state }) => [node, state === 'cut' ? 'part' : 'all'] as const));
  return {
    database: first.database,
    document: first.document,
    revision: revision ?? null,
    listening: records.some(({ state }) => state === 'listening'),
    uncertainty_us: Math.max(...uncertainties),
    nodes: [...clocks.keys()].toSorted().map((name) => ({ name, recorded: states.get(name) ?? 'nothing' })),
    events: eventsOf(own, sentOf, ({ at, node }) => at + shiftOf(node) - begin),
  };
}

/** Invariant 3. A response names its revision. When the outcome is unknown, steps count only if no other write was seen. */
function ownWrite(seen: readonly NodeStep[]): Partial<Record<'edit' | 'revision', string | undefined>> {
  const answer = seen.find((step) => step.kind === 'answered');
  if (answer === undefined || answer.revision !== undefined) return { revision: answer?.revision };
  const writes = [...new Set(seen.flatMap(({ at, write }) => (at <= answer.at && write) || []))];
  const only = (some: readonly string[]) => (some.length === 1 ? some[0] : undefined);
  const isRefused = answer.status >= 400 && answer.status < 500;
  return {
    edit: only(writes.filter((write) => write.startsWith(tracedPendingWritePrefix))),
    revision: isRefused ? undefined : only(writes.filter((write) => !write.startsWith(tracedPendingWritePrefix))),
  };
}

/** The sending of each arrival. Equal messages between two nodes arrive in the order in which they were sent. */
function pairSendsWithArrivals(steps: readonly NodeStep[]): ReadonlyMap<NodeStep, NodeStep> {
  const inFlight = new Map<string, NodeStep[]>();
  const sentOf = new Map<NodeStep, NodeStep>();
  for (const step of steps.filter(({ kind }) => kind === 'sent')) {
    const key = JSON.stringify(endpointsOf(step));
    inFlight.set(key, [...(inFlight.get(key) ?? []), step]);
  }
  for (const step of steps.filter(({ kind }) => kind === 'arrived')) {
    const sent = inFlight.get(JSON.stringify(endpointsOf(step)))?.shift();
    if (sent !== undefined) sentOf.set(step, sent);
  }
  return sentOf;
}

function endpointsOf(step: NodeStep): Pick<WriteTraceEvent, 'from' | 'to' | 'message'> {
  if (!('peer' in step)) return {};
  const { kind, message, node, peer } = step;
  return kind === 'arrived' ? { from: peer, to: node, message } : { from: node, to: peer, message };
}

/** A message that seems to arrive before it was sent shows an error in a clock's offset. The receiver moves by that much (2). */
function shiftsFor(sentOf: ReadonlyMap<NodeStep, NodeStep>, rounds: number): ReadonlyMap<string, number> {
  const shifts = new Map<string, number>();
  for (let round = 0; round < rounds; round += 1) {
    for (const [arrived, sent] of sentOf) {
      const needed = sent.at + (shifts.get(sent.node) ?? 0) + 1 - arrived.at;
      if (needed > (shifts.get(arrived.node) ?? 0)) shifts.set(arrived.node, needed);
    }
  }
  return shifts;
}

function eventsOf(
  steps: readonly NodeStep[],
  sentOf: ReadonlyMap<NodeStep, NodeStep>,
  timeOf: (step: NodeStep) => number,
): readonly WriteTraceEvent[] {
  const ordered = steps.toSorted((left, right) => timeOf(left) - timeOf(right));
  const ids = new Map<NodeStep | undefined, number>(ordered.map((step, id) => [step, id]));
  const arrivals = new Map([...sentOf].map(([arrived, sent]) => [sent, timeOf(arrived)]));
  return ordered.map((step, id) => {
    const { kind, node } = step;
    const sent = ids.get(sentOf.get(step));
    const cause = kind === 'arrived' ? sent : ids.get(causeOf(step, ordered.slice(0, id)));
    const status = step.kind === 'answered' && { status: step.status };
    return {
      id,
      at: timeOf(step),
      node,
      kind,
      cause,
      ...endpointsOf(step),
      arrivesAt: arrivals.get(step),
      sent,
      ...status,
    };
  });
}

function causeOf(step: NodeStep, earlier: readonly NodeStep[]): NodeStep | undefined {
  const here = earlier.filter(({ kind, node }) => node === step.node && kind !== 'sent' && kind !== 'lost');
  const last = (names: readonly StepName[]) => here.findLast((each) => names.includes(nameOf(each)));
  // A follower that has passed the request on waits for the reply alone, although it stores the write meanwhile.
  return (step.kind === 'answered' ? last(['reply']) : undefined) ?? last(leadingTo[nameOf(step)]);
}

function nameOf(step: NodeStep): StepName {
  return 'message' in step ? step.message.kind : step.kind;
}
