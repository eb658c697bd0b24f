import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { ReplicationTopology } from '../../../core/config/config.ts';
import { type PeerRegionConnectivity, SourceRegionChooser } from './topology.ts';

const fallbackDelayMs = 10_000;

const names = ['a', 'b', 'c', 'd'];
const topologies: readonly ReplicationTopology[] = ['all', 'ring', 'star:b'];

function inTouch(names: readonly string[], topology: ReplicationTopology): readonly PeerRegionConnectivity[] {
  return names.map((name) => ({ name, topology, passesOn: true }));
}

test('in a ring each region has one source, in a star the center has all and is that of all', () => {
  const sources = (topology: ReplicationTopology) =>
    names.map((self) => {
      const others = names.filter((name) => name !== self);
      return new SourceRegionChooser(topology).choose(self, inTouch(others, topology), 0).names.join('');
    });
  expect(sources('all')).toEqual(['bcd', 'acd', 'abd', 'abc']);
  expect(sources('ring')).toEqual(['d', 'a', 'b', 'c']);
  expect(sources('star:b')).toEqual(['b', 'acd', 'b', 'b']);
  // Nobody has this name, so the regions would not hear of each other.
  expect(sources('star:x')).toEqual(['bcd', 'acd', 'abd', 'abc']);
});

test('a region that is away for a moment changes no links, and everybody helps out when it stays away', () => {
  const sources = new SourceRegionChooser('ring', fallbackDelayMs);
  const [b, c, d] = inTouch(['b', 'c', 'd'], 'ring');
  const away = { ...d!, passesOn: false };
  const chosen = (others: readonly PeerRegionConnectivity[], now: number) => sources.choose('a', others, now).names;
  expect(chosen([b!, c!, d!], 0)).toEqual(['d']);
  expect(chosen([b!, c!, away], 1_000)).toEqual(['d']);
  expect(sources.choose('a', [b!, c!, away], 1_000 + fallbackDelayMs)).toEqual({
    names: ['b', 'c', 'd'],
    reason: 'changes do not pass through d',
  });
  expect(chosen([b!, c!, d!], 20_000)).toEqual(['d']);
});

test.each([
  ['star:x', [{ name: 'b', topology: 'star:x', passesOn: true }], 'there is no region x'],
  ['ring', [{ name: 'b', topology: 'all', passesOn: true }], 'b has another --topology'],
] as const)('why %s does not hold is told', (topology, others, reason) => {
  const sources = new SourceRegionChooser(topology, fallbackDelayMs);
  sources.choose('a', others, 0);
  expect(sources.choose('a', others, fallbackDelayMs).reason).toBe(reason);
});

/** The regions that a change reaches. */
function reached(from: string, sources: ReadonlyMap<string, readonly string[]>): ReadonlySet<string> {
  const seen = new Set([from]);
  for (const place of seen) for (const [name, pulled] of sources) if (pulled.includes(place)) seen.add(name);
  return seen;
}

test('every change reaches all regions, whichever lines are cut and whatever they were told', async () => {
  const pairs = names.flatMap((one, at) => names.slice(at + 1).map((other) => `${one}${other}`));
  const anyTopologies = fc.array(fc.constantFrom(...topologies), { minLength: 4, maxLength: 4 });
  await fc.assert(
    fc.property(fc.subarray(pairs), anyTopologies, (partitioned, configured) => {
      const hears = (one: string, other: string) => !partitioned.includes([one, other].toSorted().join(''));
      const othersOf = (self: string) => names.filter((name) => name !== self);
      const sources = new Map(
        names.map((self, at) => {
          const others = othersOf(self).map((name) => ({
            name,
            topology: configured[names.indexOf(name)],
            passesOn: hears(self, name) && othersOf(name).every((other) => hears(name, other)),
          }));
          const sources = new SourceRegionChooser(configured[at]!, fallbackDelayMs);
          sources.choose(self, others, 0);
          const { names: chosen } = sources.choose(self, others, fallbackDelayMs);
          return [self, chosen.filter((name) => hears(self, name))] as const;
        }),
      );
      const lines = new Map(names.map((self) => [self, othersOf(self).filter((name) => hears(self, name))]));
      for (const name of names) expect(reached(name, sources)).toEqual(reached(name, lines));
    }),
  );
});
