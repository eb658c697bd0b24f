/** The lines of the table about many people, each with a database and a device. */

import type { RowDefinition } from './rows.ts';

const atMost = (value: number) => ({ target: { kind: 'at_most', value } }) as const;
const beside = 'couchdb';

export const peopleRows = {
  'people-create-first': {
    title: 'a new database with one document, first thousand',
    unit: 'milliseconds',
    beside,
  },
  'people-create-last': { title: 'the same, tenth thousand', unit: 'milliseconds', beside },
  'people-idle': { title: 'share of a core, idle node with 10,000 databases', unit: 'percent', beside },
  'people-idle-growth': { title: 'the same against a node with 10', unit: 'times', beside, ...atMost(1.5) },
  'people-memory': { title: 'resident memory for each database', unit: 'kilobytes', beside, ...atMost(10) },
  'devices-lost': {
    title: '9,000 waiting devices: cut off, or not told of a write',
    unit: 'percent',
    beside,
    ...atMost(0),
  },
  'devices-delay': {
    title: 'write to device at 200 writes a second, 99th percentile',
    unit: 'milliseconds',
    beside,
    ...atMost(250),
  },
  'devices-memory': { title: 'resident memory for each device', unit: 'kilobytes', beside },
  'people-start-few': { title: 'start to first answer, 10 databases', unit: 'seconds', beside },
  'people-start': { title: 'start to first answer, 10,000 databases', unit: 'seconds', beside },
  'people-catch-up-few': { title: 'then catching up on 100 writes, 10 databases', unit: 'seconds', beside },
  'people-catch-up': { title: 'then catching up on 100 writes, 10,000 databases', unit: 'seconds', beside },
} as const satisfies Record<string, RowDefinition>;
