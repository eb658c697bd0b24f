import { describe, expect, it } from 'vitest';
import { buildLeaderlessSettings } from '../../../simulation/leaderless/settings.ts';
import type { LeaderlessPreset } from './leaderless-settings.ts';
import { applyQuorumOverrides, doReadWriteQuorumsOverlap, leaderlessPresets } from './presets.ts';

describe('leaderlessPresets', () => {
  it.each(Object.keys(leaderlessPresets) as LeaderlessPreset[])('%s keeps three copies and asks for two', (preset) => {
    expect(buildLeaderlessSettings({ preset }, 5)).toMatchObject({ n: 3, r: 2, w: 2, hints: true });
  });

  it('differ in what they are known for', () => {
    expect(buildLeaderlessSettings({ preset: 'dynamo' }, 3)).toMatchObject({ quorum: 'sloppy', resolver: 'siblings' });
    expect(buildLeaderlessSettings({ preset: 'riak' }, 3)).toMatchObject({ quorum: 'sloppy', resolver: 'siblings' });
    expect(buildLeaderlessSettings({ preset: 'cassandra' }, 3)).toMatchObject({
      quorum: 'strict',
      resolver: 'last-write-wins',
      readRepair: 'blocking',
    });
    expect(buildLeaderlessSettings({ preset: 'voldemort' }, 3)).toMatchObject({ antiEntropy: false, hints: true });
  });
});

describe('settings of a database', () => {
  it('follow the number of nodes up to three replicas', () => {
    expect(buildLeaderlessSettings({}, 1)).toMatchObject({ n: 1, r: 1, w: 1 });
    expect(buildLeaderlessSettings({}, 2)).toMatchObject({ n: 2, r: 2, w: 2 });
    expect(buildLeaderlessSettings({}, 7)).toMatchObject({ n: 3, r: 2, w: 2 });
    expect(buildLeaderlessSettings({ n: 5 }, 7)).toMatchObject({ n: 5, r: 3, w: 3 });
  });

  it('take every requested value over the preset, and nothing for one that is undefined', () => {
    const requested = { preset: 'cassandra', readRepair: 'off', hintWindowMs: 1, pw: 2 } as const;
    expect(buildLeaderlessSettings(requested, 3)).toMatchObject({ ...requested, resolver: 'last-write-wins' });
  });

  it.each([{ n: 4 }, { n: 0 }, { r: 4 }, { w: 0 }, { pw: -1 }, { pr: 1.5 }, { hintWindowMs: 0 }])(
    'refuse %j in a cluster of three',
    (requested) => {
      expect(() => buildLeaderlessSettings(requested, 3)).toThrow(expect.objectContaining({ code: 'bad_request' }));
    },
  );
});

describe('a request', () => {
  const settings = buildLeaderlessSettings({}, 3);

  it('may ask for more and for less', () => {
    expect(applyQuorumOverrides(settings, { r: 1, w: 3 })).toMatchObject({ r: 1, w: 3, n: 3 });
    expect(applyQuorumOverrides(settings, {})).toEqual(settings);
  });

  it('may not ask for other owners, or for more of them than there are', () => {
    expect(() => applyQuorumOverrides(settings, { n: 2 })).toThrow(/n=3/);
    expect(() => applyQuorumOverrides(settings, { r: 4 })).toThrow(/n=3/);
  });

  it('overlaps with every acknowledged write only where owners do', () => {
    expect(doReadWriteQuorumsOverlap({ ...settings, quorum: 'strict' })).toBe(true);
    expect(doReadWriteQuorumsOverlap({ ...settings, quorum: 'strict', r: 1 })).toBe(false);
    expect(doReadWriteQuorumsOverlap(settings)).toBe(false);
    expect(doReadWriteQuorumsOverlap({ ...settings, pr: 2, pw: 2 })).toBe(true);
  });
});
