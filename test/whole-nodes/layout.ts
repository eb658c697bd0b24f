/** The cluster and the databases that a seed stands for. */

import { SeededRandom } from '../../simulation/random.ts';
import { cardRules } from './model/card.ts';
import type { Replication } from './model/documents.ts';

export interface DatabaseLayout {
  readonly replication: Replication;
  readonly hasValidation: boolean;
  /** A shared database is made from a template, by a person. */
  readonly isShared: boolean;
  /** 0: none. Only a shared database has one. */
  readonly quotaBytes: number;
}

export interface Layout {
  /** One for each node. */
  readonly regions: readonly (string | undefined)[];
  readonly databases: readonly DatabaseLayout[];
}

const none = undefined;
const clusters = [
  [none],
  [none],
  [none, none, none],
  [none, none, none],
  [none, none, none],
  [none, none, none, none],
  ['east', 'east', 'east'],
  ['east', 'west', 'west'],
  ['east', 'east', 'east', 'west'],
];

export function drawReplication(random: SeededRandom): Replication {
  const strategy = random.pick(['single-leader', 'multi-leader', 'leaderless'] as const);
  switch (strategy) {
    case 'single-leader': {
      const ack = random.pick(['semi-sync', 'semi-sync', 'sync', 'async']);
      const resolver = random.pick(['keep', 'keep', 'merge', 'text', 'last-write-wins', 'last-write-wins']);
      return { strategy, resolver, ack };
    }
    case 'multi-leader':
      return { strategy, resolver: random.pick(['keep', 'merge', 'text', 'last-write-wins']) };
    case 'leaderless':
      return { strategy, resolver: random.pick(['siblings', 'merge', 'merge', 'last-write-wins']) };
  }
}

/** The same strategy with the rules of the card, which need a resolver that merges. */
export function withFields(replication: Replication): Replication {
  return { ...replication, resolver: replication.resolver === 'text' ? 'text' : 'merge', fields: cardRules };
}

/** @param hasFields the first database gets `fields` */
export function layoutOf(seed: number, hasFields = false): Layout {
  const random = new SeededRandom(seed).fork('setup');
  const databases = Array.from({ length: random.between(1, 3) }, (_, place) => {
    const isShared = random.chance(0.35);
    const quotaBytes = isShared && random.chance(0.5) ? 200_000 : 0;
    const drawn = drawReplication(random);
    const replication = hasFields && place === 0 ? withFields(drawn) : drawn;
    return { replication, hasValidation: random.chance(0.4), isShared, quotaBytes };
  });
  return { regions: random.pick(clusters), databases };
}
