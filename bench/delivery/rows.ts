/** The lines of the table about the delivery of an edit: what is measured in which group, and beside which systems. */

import type { BenchSample, PerformanceTarget, RowDefinition } from '../rows.ts';
import type { DeliveryFigures, GroupShape } from './group.ts';

/** `tercet` is the device, and `tercet-client` the live feed of the typed client. */
export type DeliverySystem = 'etcd-npm' | 'hocuspocus' | 'tercet-client' | 'tercet';
export type DeliveryRowId = `delivery-${string}`;

interface Measurement extends Pick<RowDefinition, 'title' | 'unit'> {
  readonly id: string;
  /** Of the device, in its row beside the first peer. */
  readonly target?: PerformanceTarget;
}

export interface DeliveryScenario extends GroupShape {
  /** Processor time varies, so it gets more edits, and all rounds. */
  readonly isTimed?: boolean;
  readonly measurements: Partial<Record<keyof DeliveryFigures, Measurement>>;
}

const atMost = (value: number): PerformanceTarget => ({ kind: 'at_most', value });
const timesPeerAtMost = (times: number): PerformanceTarget => ({ kind: 'times_peer', atLeast: 1 / times });
const bytes = (id: string, title: string) => ({ id, title, unit: 'bytes' }) as const;
const processorTime = (people: number, times: number): Measurement => ({
  id: `cpu-${people}`,
  title: `server's processor time for an edit and receiver, ${people} people`,
  unit: 'microseconds',
  target: timesPeerAtMost(times),
});

export const usualGroup: GroupShape = { people: 30, content: 'documents', size: 300, delayMs: 0 };

export const deliveryScenarios: readonly DeliveryScenario[] = [
  {
    ...usualGroup,
    isTimed: true,
    measurements: {
      microseconds: processorTime(30, 1.5),
      bytes: { ...bytes('small', 'bytes for an edit and receiver, documents of 300 bytes'), target: atMost(400) },
    },
  },
  { ...usualGroup, people: 300, isTimed: true, measurements: { microseconds: processorTime(300, 1) } },
  {
    ...usualGroup,
    size: 50_000,
    measurements: {
      bytes: { ...bytes('large', 'bytes for an edit and receiver, documents of 50 KB'), target: atMost(600) },
      authorBytes: bytes('large-author', "bytes on its author's line"),
    },
  },
  {
    ...usualGroup,
    content: 'text',
    size: 50_000,
    measurements: {
      bytes: bytes('keystroke', 'bytes for a keystroke and receiver, text of 50,000 characters'),
      authorBytes: bytes('keystroke-author', "bytes on its typist's line"),
    },
  },
  {
    ...usualGroup,
    // All clients share one thread, so a receiver among many would wait for the others.
    people: 3,
    delayMs: 50,
    measurements: {
      waitMs: {
        id: 'wait',
        title: "wait for an edit, with 50 ms on each person's line",
        unit: 'milliseconds',
        target: timesPeerAtMost(1.2),
      },
    },
  },
];

export const idleMeasurement: Measurement = bytes('idle', 'bytes of an idle person in a minute');

export function systemsFor({ content }: GroupShape): readonly DeliverySystem[] {
  return content === 'text' ? ['tercet', 'hocuspocus'] : ['tercet', 'tercet-client', 'etcd-npm', 'hocuspocus'];
}

type Pair = readonly [own: DeliverySystem, beside: 'etcd-npm' | 'hocuspocus'];

const pairs: readonly Pair[] = [
  ['tercet', 'etcd-npm'],
  ['tercet', 'hocuspocus'],
  ['tercet-client', 'etcd-npm'],
];

const pairsFor = (shape: GroupShape) => pairs.filter((pair) => pair.every((each) => systemsFor(shape).includes(each)));
const rowIdOf = ({ id }: Measurement, [own, beside]: Pair): DeliveryRowId => `delivery-${id}-${own}-${beside}`;

function rowsOf(shape: GroupShape, measurement: Measurement): [DeliveryRowId, RowDefinition][] {
  const { target, title, unit } = measurement;
  return pairsFor(shape).map((pair, at) => [
    rowIdOf(measurement, pair),
    {
      title: at === 0 ? title : `the same${pair[0] === 'tercet' ? '' : ", typed client's live feed"}`,
      unit,
      beside: pair[1],
      ...(at === 0 && target && { target }),
    },
  ]);
}

export const deliveryRows: ReadonlyMap<DeliveryRowId, RowDefinition> = new Map([
  ...deliveryScenarios.flatMap((each) => Object.values(each.measurements).flatMap((one) => rowsOf(each, one))),
  ...rowsOf(usualGroup, idleMeasurement),
]);

/** A figure stands in each row that has its system. */
export function deliverySamples(
  shape: GroupShape,
  measurement: Measurement,
  system: DeliverySystem,
  value: number,
): BenchSample[] {
  return pairsFor(shape)
    .filter((pair) => pair.includes(system))
    .map((pair) => ({ row: rowIdOf(measurement, pair), system: system === pair[0] ? 'tercet' : pair[1], value }));
}
