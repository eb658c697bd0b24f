import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { chooseBucketLeaderStep, chooseBucketMemberCheck, chooseBucketMonitorPace } from './next-step.ts';
import type { BucketObservation } from './observation.ts';
import { describeBucket } from './state.ts';

const mostly = <Usual, Rare>(usual: Usual, ...rare: Rare[]) =>
  fc.constantFrom<(Usual | Rare)[]>(usual, usual, usual, ...rare);
const optional = <Value>(values: fc.Arbitrary<Value>) => fc.option(values, { nil: undefined, freq: 4 });
const claim = { cluster: mostly('ours', 'theirs'), id: mostly('first', 'second') };
const observations: fc.Arbitrary<BucketObservation> = fc.record({
  clusterUuid: fc.constant('ours'),
  location: mostly('s3://one', '/other', undefined),
  record: optional(
    fc.record({
      ...claim,
      location: fc.constant('s3://one'),
      isClaimed: fc.boolean(),
      acceptsUploads: mostly(true, false),
    }),
  ),
  isRecordStored: mostly(true, false),
  owner: optional(fc.record({ generation: fc.constant(1), claim: optional(fc.record(claim)) })),
  outage: mostly(undefined, 'The store is silent.'),
  writeFailure: mostly(undefined, 'The store is full.'),
  blocker: mostly(undefined, 'b does not answer.'),
});
const cases = await fc.sample(observations, { seed: 1, numRuns: 10_000 });

/** A law about no case would hold for any code. */
function casesWhere(applies: (observed: BucketObservation) => boolean): BucketObservation[] {
  const found = cases.filter(applies);
  expect(found.length).toBeGreaterThan(50);
  return found;
}

const stateOf = (observed: BucketObservation) => describeBucket(observed).state;
const stepOf = (observed: BucketObservation) => chooseBucketLeaderStep(observed, chooseBucketMemberCheck(observed));

/** The facts after a run of the leader in which every write succeeds. */
function afterRun(observed: BucketObservation): BucketObservation {
  const step = stepOf(observed);
  switch (step.kind) {
    case 'none':
      return observed;
    case 'record':
      return {
        ...observed,
        isRecordStored: true,
        record: { ...step.settings, cluster: 'ours', id: 'new', isClaimed: false },
      };
    case 'rewrite':
      return { ...observed, isRecordStored: true, record: step.record };
    case 'claim':
      return { ...observed, owner: { generation: 1, claim: step.record } };
    case 'confirm':
      return { ...observed, record: { ...step.record, isClaimed: true } };
  }
}
const afterThreeRuns = (observed: BucketObservation) => afterRun(afterRun(afterRun(observed)));

describe('a node', () => {
  it('uploads only into the recorded bucket, while that works and has the confirmed claim of its cluster', () => {
    for (const { location, outage, owner, record, writeFailure } of casesWhere((one) => stateOf(one) === 'active')) {
      expect(record).toMatchObject({ location, isClaimed: true, acceptsUploads: true });
      expect(owner?.claim).toEqual({ cluster: 'ours', id: record?.id });
      expect(outage ?? writeFailure).toBeUndefined();
    }
  });

  it('names a problem exactly when it does not upload into its bucket', () => {
    for (const observed of casesWhere(({ location }) => location !== undefined))
      expect(describeBucket(observed).problem === undefined).toBe(stateOf(observed) === 'active');
  });

  it('never stops probing its bucket', () => {
    for (const observed of casesWhere(({ location }) => location !== undefined))
      expect(chooseBucketMonitorPace(observed, 0)).not.toBe('idle');
  });

  it('runs again soon during an outage, and while the record has to be written', () => {
    const isUrgent = (one: BucketObservation) =>
      one.outage !== undefined || ['record', 'rewrite'].includes(stepOf(one).kind);
    for (const observed of casesWhere(isUrgent))
      expect(['waiting', 'failing']).toContain(chooseBucketMonitorPace(observed, 0));
  });
});

describe('the leader', () => {
  it('makes the first record only when all members have its bucket', () => {
    for (const observed of casesWhere(({ record }) => record === undefined))
      expect(afterRun(observed).record?.location).toBe(observed.blocker ? undefined : observed.location);
  });

  it('claims only the recorded bucket, once, after a probe that has found no owner', () => {
    for (const { location, outage, owner, record } of casesWhere((one) => stepOf(one).kind === 'claim')) {
      expect(record).toMatchObject({ location, cluster: 'ours', isClaimed: false });
      expect(owner ?? outage).toBeUndefined();
    }
  });

  it('confirms only the claim that all members have found', () => {
    for (const observed of casesWhere((one) => stepOf(one).kind === 'confirm')) {
      expect(observed.blocker).toBeUndefined();
      expect(observed.owner?.claim).toEqual({ cluster: 'ours', id: observed.record?.id });
      expect(chooseBucketLeaderStep(observed, { location: 's3://one', claim: 'earlier' }).kind).toBe('none');
    }
  });

  it('gives a copied cluster a claim of its own, and keeps the settings', () => {
    for (const observed of casesWhere(({ record }) => record?.cluster === 'theirs'))
      expect(afterRun(observed).record).toEqual({ ...observed.record, cluster: 'ours', id: 'new', isClaimed: false });
  });

  it('is done after three steps, and leaves the record stored', () => {
    for (const settled of cases.map(afterThreeRuns)) {
      expect(stepOf(settled).kind).toBe('none');
      expect(settled.record === undefined || settled.isRecordStored).toBe(true);
    }
  });

  it('gets a working bucket for a new cluster, unless the bucket has an owner', () => {
    const isNew = ({ blocker, location, outage, record, writeFailure }: BucketObservation) =>
      location !== undefined && (record ?? blocker ?? outage ?? writeFailure) === undefined;
    for (const observed of casesWhere(isNew))
      expect(stateOf(afterThreeRuns(observed))).toBe(observed.owner ? 'foreign' : 'active');
  });
});
