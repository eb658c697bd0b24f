/** Planted bugs of devices; see ../canaries.ts. Each replaces one part of src/sdk/device/core, or the nodes' judgement of visits. */

import { decideSyncAfterReplicaChange } from '../../src/core/sync/device-visits.ts';
import { BatchApplier } from '../../src/sdk/device/core/batch-changes.ts';
import { stepBatchSchedule } from '../../src/sdk/device/core/batch-schedule.ts';
import type { DeviceDocumentEntry } from '../../src/sdk/device/core/document-entry.ts';
import { replicaChangeFromPull } from '../../src/sdk/device/core/pulled-batch.ts';
import {
  applyPushAcknowledgement,
  buildDocumentPushOffer,
  freezeDraftRevisions,
} from '../../src/sdk/device/core/push-offers.ts';
import { stepSyncSchedule } from '../../src/sdk/device/core/sync-schedule.ts';

export const productionCore = {
  replicaChangeFromPull,
  decideDeviceSync: decideSyncAfterReplicaChange,
  buildPushOffer: buildDocumentPushOffer,
  freezeDraftRevisions,
  stepSyncSchedule,
  applyPushAcknowledgement,
  stepBatchSchedule,
  BatchApplier,
};

export type DeviceCore = typeof productionCore;

interface PlantedDeviceBug {
  readonly explanation: string;
  /** The checker that must find it. */
  readonly checker: string;
  /** The first seed to try, so that tests do not have to search for a rare moment. Default 1. */
  readonly seedFirst?: number;
  readonly canary: Partial<DeviceCore>;
}

export const deviceBugs: Readonly<Record<string, PlantedDeviceBug>> = {
  'only-winner-sent': {
    explanation: "an edit is not sent after another device's edit has won",
    checker: 'words',
    seedFirst: 4,
    canary: {
      buildPushOffer(entry) {
        const offer = buildDocumentPushOffer(entry);
        return { ...offer, revisions: offer.revisions.filter(({ rev }) => rev === entry.versions[0]?.rev) };
      },
    },
  },
  'edit-unnoticed': {
    explanation: 'an edit that is made while the sync is at work waits for the next edit',
    checker: 'liveness',
    canary: {
      stepSyncSchedule: (schedule, event) =>
        event.kind === 'due' && event.work === 'push' && schedule.running
          ? { schedule }
          : stepSyncSchedule(schedule, event),
    },
  },
  'push-not-repeated': {
    explanation: 'a push that failed is not tried again',
    checker: 'liveness',
    canary: {
      stepSyncSchedule: (pace, event) =>
        stepSyncSchedule(pace, event.kind === 'ended' && pace.running === 'push' ? { kind: 'ended' } : event),
    },
    seedFirst: 2,
  },
  'later-edit-taken': {
    explanation: "a node's answer also counts for edits that were made after the offer",
    checker: 'words',
    seedFirst: 4,
    canary: { applyPushAcknowledgement: (entry) => applyPushAcknowledgement(entry, buildDocumentPushOffer(entry)) },
  },
  'lost-version-dropped': {
    explanation: "after a restore a device drops other people's versions that the node lacks",
    checker: 'last-copy',
    seedFirst: 49,
    canary: {
      replicaChangeFromPull(...all) {
        const change = replicaChangeFromPull(...all);
        const withoutLost = (entry: DeviceDocumentEntry) => ({
          ...entry,
          refused: entry.refused?.filter(({ history }) => !history),
        });
        return change && { ...change, entries: change.entries!.map(withoutLost) };
      },
    },
  },
  'restore-unnoticed': {
    explanation: 'a device goes on showing versions that its node has lost',
    checker: 'equality',
    seedFirst: 45,
    canary: {
      replicaChangeFromPull: (pages, pulled, writing) =>
        replicaChangeFromPull(pages, { ...pulled, rewound: false }, writing),
    },
  },
  'lag-unnoticed': {
    explanation: 'a device says `synced` at a node that has not yet got what it saw at another one',
    checker: 'synced',
    seedFirst: 5,
    canary: {
      decideDeviceSync(trail, found, nowMs) {
        const isOverdue = trail.visits.some(({ ms }, at) => found[at] !== 'here' && ms < nowMs - 10_000);
        return isOverdue ? { kind: 'compares', trail: { visits: [] } } : { kind: 'covered', trail };
      },
    },
  },
  'lag-taken-for-loss': {
    explanation: 'a device sets versions aside as lost that its node is about to copy',
    checker: 'false-loss',
    seedFirst: 6,
    canary: {
      replicaChangeFromPull: (pages, pulled, writing) =>
        replicaChangeFromPull(pages, { ...pulled, lag: undefined }, writing),
    },
  },
  'offered-save-replaced': {
    explanation: 'a draft replaces a save that is on its way to a node',
    checker: 'own-conflict',
    seedFirst: 4,
    canary: { freezeDraftRevisions: (entry) => entry },
  },
  'gap-unnoticed': {
    explanation: 'a device stores a batch although it has missed the one before',
    checker: 'batch',
    seedFirst: 14,
    canary: {
      stepBatchSchedule: (schedule, event) =>
        stepBatchSchedule(
          schedule,
          event.kind === 'arrived' ? { ...event, batch: { ...event.batch, from: 0 } } : event,
        ),
    },
  },
  'batch-dropped-in-pull': {
    explanation: 'a device forgets the batches that arrive during a pull',
    checker: 'in-step',
    seedFirst: 250,
    canary: {
      stepBatchSchedule: (schedule, event) =>
        stepBatchSchedule(event.kind === 'pulled' ? { ...schedule, held: [] } : schedule, event),
    },
  },
  'older-batch-covers-edit': {
    explanation: 'a batch counts as proof of edits that the node took after it',
    checker: 'batch',
    seedFirst: 2,
    canary: {
      BatchApplier: class extends BatchApplier {
        override changeFrom(...all: Parameters<BatchApplier['changeFrom']>) {
          const change = super.changeFrom(...all);
          return change && { ...change, facts: { ...change.facts, takenFrom: undefined } };
        }
      },
    },
  },
  'older-batch-doubted': {
    explanation: 'a device pulls when a batch lacks an edit that was acknowledged before it arrived',
    checker: 'in-step',
    seedFirst: 6,
    canary: {
      BatchApplier: class extends BatchApplier {
        override written() {}
      },
    },
  },
};
