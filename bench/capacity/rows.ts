/** The lines of the table about read replicas, a bucket and continuous backups. */

import type { RowDefinition } from '../rows.ts';

export const capacityRows = {
  'learner-linearizable-1': {
    title: "leader's CPU time for a linearizable read at a learner, 1 connection",
    unit: 'microseconds',
  },
  'learner-linearizable-32': { title: 'the same, 32 connections', unit: 'microseconds' },
  'learner-session-1': { title: 'for a session read, 1 connection', unit: 'microseconds' },
  'learner-session-32': { title: 'the same, 32 connections', unit: 'microseconds' },
  'learner-bounded-1': { title: 'for a read that may be a second old, 1 connection', unit: 'microseconds' },
  'learner-bounded-32': { title: 'the same, 32 connections', unit: 'microseconds' },
  'learner-eventual-1': { title: 'for an eventual read, 1 connection', unit: 'microseconds' },
  'learner-eventual-32': { title: 'the same, 32 connections', unit: 'microseconds' },
  'photos-disk-written': { title: 'written by the busiest node for 300 MB of photos', unit: 'megabytes' },
  'photos-disk-start': { title: 'start of a follower after them, until it is ready', unit: 'seconds' },
  'photos-bucket-written': {
    title: 'written by the busiest node for them, with a bucket',
    unit: 'megabytes',
    target: { kind: 'at_most', value: 10 },
  },
  'photos-bucket-start': { title: 'start of a follower, with a bucket', unit: 'seconds' },
  'point-full-bytes': { title: 'stored by a full point of 100,000 documents', unit: 'bytes' },
  'point-full-requests': { title: 'its requests to the store', unit: 'times' },
  'point-idle-bytes': { title: 'stored by a point without changes', unit: 'bytes' },
  'point-idle-requests': { title: 'its requests to the store', unit: 'times' },
  'point-changed-bytes': { title: 'stored by a point with 100 changed documents', unit: 'bytes' },
  'point-changed-requests': { title: 'its requests to the store', unit: 'times' },
  'point-restore': { title: 'restore of that point into a new database', unit: 'seconds' },
} as const satisfies Record<string, RowDefinition>;

export type CapacityFigures = Partial<Record<keyof typeof capacityRows, number>>;
