import { expect, test } from 'vitest';
import type { ReplicationTopology } from '../../../core/config/config.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import type { RegionStatus } from '../core/region-formation.ts';
import { RegionLinkPlanner } from './region-link-planner.ts';

/** What a node says that can copy from all others. */
function said(region: string | undefined, topology: ReplicationTopology, group?: string): RegionStatus {
  const leader = group === undefined ? undefined : 'n2';
  return { region, group, members: [], leader, topology, passesOn: true };
}

type Others = Readonly<Record<string, RegionStatus>>;

/** The links of n1 in seoul. `sources` gives the nodes from which it pulls, long after it began to ask. */
function openLinks(topology: ReplicationTopology) {
  let others: Others = {};
  let now = 0;
  const logged: string[] = [];
  const disk = { isWritable: true };
  const note = (_: object, text: string) => logged.push(text);
  const links = new RegionLinkPlanner({
    self: 'n1',
    topology,
    clock: { ...systemClock, monotonic: () => now },
    log: { info: note, warn: note },
    peers: () => Object.keys(others).map((name) => ({ name, url: `http://${name}` })),
    members: () => [],
    others: () => new Map(Object.entries(others)),
    isPresent: () => true,
    isWritable: () => disk.isWritable,
  });
  const sources = (said: Others) => {
    others = said;
    const own = { name: 'seoul', group: undefined };
    links.sources(own);
    now += 60_000;
    return links.sources(own).map(({ name }) => name);
  };
  return { disk, links, logged, sources };
}

function sourcesOf(topology: ReplicationTopology, others: Others): readonly string[] {
  return openLinks(topology).sources(others);
}

test('a region with a single node has its own name in a topology, not that of the node', () => {
  const others = (topology: ReplicationTopology) => ({
    n2: said('oregon', topology),
    n3: said('berlin', topology),
    n4: said(undefined, topology),
  });
  expect(sourcesOf('star:oregon', others('star:oregon'))).toEqual(['n2']);
  expect(sourcesOf('star:seoul', others('star:seoul'))).toEqual(['n2', 'n3', 'n4']);
  expect(sourcesOf('ring', others('ring'))).toEqual(['n2']);
});

test('a region whose nodes were told different topologies is no part of one', () => {
  const others = (last: ReplicationTopology) => ({
    n2: said('oregon', 'ring', 'group'),
    n3: said('oregon', last, 'group'),
    n4: said('berlin', 'ring'),
  });
  expect(sourcesOf('ring', others('ring'))).toEqual(['n2']);
  expect(sourcesOf('ring', others('star:seoul'))).toEqual(['n2', 'n4']);
});

test('why a region copies from all others is known as long as it does', () => {
  const { links, logged, sources } = openLinks('ring');
  const berlin = said('berlin', 'ring');
  expect(sources({ n2: berlin, n3: said('oregon', 'all') })).toEqual(['n2', 'n3']);
  expect(links.detour).toBe('oregon has another --topology');
  expect(sources({ n2: berlin, n3: said('oregon', 'ring') })).toEqual(['n3']);
  expect(links.detour).toBeUndefined();
  expect(logged).toEqual([
    'each region copies from all others for now',
    'the region copies as its topology says again',
  ]);
});

test('a region pulls from the same node of another one until that node has lost its region', () => {
  const { sources } = openLinks('all');
  const led = said('oregon', 'all', 'group');
  const lost = { ...led, leader: undefined };
  expect(sources({ n2: lost, n3: lost })).toEqual(['n2']);
  expect(sources({ n2: led, n3: led })).toEqual(['n2']);
  expect(sources({ n2: lost, n3: led })).toEqual(['n3']);
  expect(sources({ n2: led, n3: led })).toEqual(['n3']);
});

test('no change waits for a region that has lost its leader, or has a full disk', () => {
  const { disk, links, sources } = openLinks('ring');
  const passesOn = () => links.topologyStatus({ name: 'seoul', group: undefined }).passesOn;
  const berlin = said('berlin', 'ring');
  const oregon = said('oregon', 'ring', 'group');
  expect(sources({ n2: berlin, n3: oregon })).toEqual(['n3']);
  expect(passesOn()).toBe(true);
  disk.isWritable = false;
  expect(passesOn()).toBe(false);
  disk.isWritable = true;
  expect(sources({ n2: berlin, n3: { ...oregon, leader: undefined } })).toEqual(['n2', 'n3']);
  expect(passesOn()).toBe(false);
});
