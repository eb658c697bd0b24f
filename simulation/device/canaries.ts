/** Planted bugs of devices; see ../canaries.ts. Each replaces one function of src/device/core. */

import { offerOf, sealed, taken } from '../../src/device/core/offers.ts';
import { stepPace } from '../../src/device/core/pace.ts';

export const productionCore = { offerOf, sealed, stepPace, taken };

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
    canary: {
      offerOf(entry) {
        const offer = offerOf(entry);
        return { ...offer, revisions: offer.revisions.filter(({ rev }) => rev === entry.versions[0]?.rev) };
      },
    },
  },
  'edit-unnoticed': {
    explanation: 'an edit that is made while the sync is at work waits for the next edit',
    checker: 'liveness',
    canary: {
      stepPace: (pace, event) =>
        event.kind === 'wish' && event.work === 'push' && pace.running ? { pace } : stepPace(pace, event),
    },
  },
  'push-not-repeated': {
    explanation: 'a push that failed is not tried again',
    checker: 'liveness',
    canary: {
      stepPace: (pace, event) =>
        stepPace(pace, event.kind === 'ended' && pace.running === 'push' ? { kind: 'ended' } : event),
    },
    seedFirst: 2,
  },
  'later-edit-taken': {
    explanation: "a node's answer also counts for edits that were made after the offer",
    checker: 'words',
    canary: { taken: (entry) => taken(entry, offerOf(entry)) },
  },
  'offered-save-replaced': {
    explanation: 'a draft replaces a save that is on its way to a node',
    checker: 'own-conflict',
    canary: { sealed: (entry) => entry },
  },
};
