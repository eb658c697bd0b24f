import { describe, expect, it } from 'vitest';
import { MergingTestReplica } from '../../../../test/support/merging-replicas.ts';
import type { JsonObject } from '../json/json-values.ts';

function pair(first: JsonObject, options?: { keepsFieldVersions: boolean }): [MergingTestReplica, MergingTestReplica] {
  const one = new MergingTestReplica(options);
  one.put(first);
  return [one, new MergingTestReplica(options).pull(one)];
}

/** Each takes the leaves that the other one has at this moment. */
function cross(one: MergingTestReplica, other: MergingTestReplica): void {
  const before = new MergingTestReplica().pull(one);
  one.pull(other).resolveConflicts();
  other.pull(before).resolveConflicts();
}

describe('merges that cross', () => {
  function crossed(options?: { keepsFieldVersions: boolean }): [MergingTestReplica, MergingTestReplica] {
    const [a, b] = pair({ a: 0, b: 0 }, options);
    const [a1, b1] = [
      new MergingTestReplica(options).pull(a.change({ a: 1 })),
      new MergingTestReplica(options).pull(b.change({ b: 1 })),
    ];
    return [a.change({ a: 2 }).pull(b1).resolveConflicts(), b.change({ b: 2 }).pull(a1).resolveConflicts()];
  }

  it('need no ancestor', () => {
    const [a, b] = crossed();
    expect(a.compact({ keepsOutlines: false }).pull(b).resolveConflicts().sides).toEqual([{ a: 2, b: 2 }]);
  });

  it('are merged by their stored ancestors when they have no field versions', () => {
    const [a, b] = crossed({ keepsFieldVersions: false });
    expect(a.pull(b, true).resolveConflicts().sides).toEqual([{ a: 2, b: 2 }]);
  });

  it('stay in conflict when they have neither', () => {
    const [a, b] = crossed({ keepsFieldVersions: false });
    expect(a.compact().pull(b, true).resolveConflicts().sides).toHaveLength(2);
  });
});

describe('a text and its state of Yjs', () => {
  it('stay together, so that no editor has to infer the edits of another one', () => {
    const [a, b] = pair({ text: 'tea', yjs: 'A', n: 0 });
    cross(a.change({ yjs: 'B', n: 1 }), b.change({ text: 'green tea', yjs: 'C' }));
    expect(a.sides).toHaveLength(2);
    expect(a.sides).toContainEqual({ text: 'tea', yjs: 'B', n: 1 });
    expect(a.sides).toContainEqual({ text: 'green tea', yjs: 'C', n: 1 });
  });

  it.for([{ text: 'ham', yjs: 'B' }, { yjs: undefined }, { text: undefined }, { text: [{ yjs: 'B' }] }])(
    'merge with other members after the change %j',
    (change) => {
      const [a, b] = pair({ text: 'tea', yjs: 'A', n: 0 });
      cross(a.change(change), b.change({ n: 1 }));
      expect(a.sides).toEqual([{ text: 'tea', yjs: 'A', ...change, n: 1 }]);
    },
  );
});

describe('a contested field', () => {
  function contested(): [MergingTestReplica, MergingTestReplica] {
    const [a, b] = pair({ a: 0, b: 0, c: 0 });
    cross(a.change({ a: 1, c: 1 }), b.change({ b: 1, c: 2 }));
    return [a, b];
  }

  const write = (replica: MergingTestReplica, c: number, fields: JsonObject) => {
    const at = replica.sides.findIndex((side) => side.c === c);
    replica.put({ ...replica.sides[at], ...fields }, [replica.live[at]!]);
    return replica;
  };

  it('keeps an edit of one side that equals what a merge gave that side elsewhere', () => {
    const [a, b] = contested();
    for (const d of [1, 2]) write(a, 1, { d }).resolveConflicts();
    cross(a, write(b, 2, { d: 1 }).resolveConflicts());
    expect(new Set(a.sides.map(({ d }) => d))).toEqual(new Set([1, 2]));
  });

  it('gives merges of the same parents different ids if they take different writes from another side', () => {
    const [a, b] = contested();
    b.pull(write(a, 2, { x: 1 }).pull(write(b, 2, { y: 1 })));
    a.merges.clear();
    write(a, 1, { d: 1 }).resolveConflicts();
    write(write(b, 1, { d: 0 }), 1, { d: 1 }).resolveConflicts();
    expect(new Set(a.sides)).toEqual(new Set(b.sides));
    expect([...a.merges].filter((merge) => b.merges.has(merge))).toEqual([]);
  });

  it('leaves a lone writer the revision that he has written', () => {
    for (let first = 0; first < 10; first++) {
      const [a, b] = pair({ first });
      cross(a.change({ c: 1 }), b.change({ c: 2 }));
      const written = a.put({ ...a.sides[0], n: 1 });
      expect(a.resolveConflicts().live).toEqual([written, expect.any(String)]);
    }
  });

  it('hides no other change', () => {
    const [a, b] = contested();
    expect(a.sides).toHaveLength(2);
    expect(a.sides).toEqual(expect.arrayContaining([1, 2].map((c) => ({ a: 1, b: 1, c }))));
    expect(b.live).toEqual(a.live);
  });

  it('keeps its two sides and its winner while people edit other fields', () => {
    const [a, b] = contested();
    const values = a.sides.map(({ c }) => c);
    for (let n = 2; n < 30; n++) {
      cross(a.change({ a: n }).resolveConflicts(), b.change({ b: n }).resolveConflicts());
      expect(a.sides).toEqual(values.map((c) => ({ a: n, b: n, c })));
    }
  });

  it('comes to rest beside a side that was created apart and has no field versions', () => {
    const [a] = contested();
    const unrelated = new MergingTestReplica({ keepsFieldVersions: false }).change({ d: 0 }).change({ d: 1 });
    const { sides } = a.pull(unrelated).resolveConflicts();
    expect(new Set(sides)).toEqual(new Set([1, 2].map((c) => ({ a: 1, b: 1, c, d: 1 }))));
  });

  it('stays resolved when an edit of another field arrives late', () => {
    const [a, b] = contested();
    a.put({ a: 1, b: 1, c: 3 }, [...a.live]);
    expect(a.pull(b.change({ b: 2 }).resolveConflicts()).resolveConflicts().sides).toEqual([{ a: 1, b: 2, c: 3 }]);
  });

  it('is resolved by deleting the side that loses', () => {
    const [a, b] = contested();
    const [kept] = a.sides;
    a.put(undefined, [a.live[1]!]);
    expect(b.pull(a.resolveConflicts()).resolveConflicts().sides).toEqual([kept]);
  });

  it.each([true, false])(
    'stays settled when the deleted side has taken other changes meanwhile (marks: %s)',
    (keepsFieldVersions) => {
      const [a, b] = contested();
      const client = new MergingTestReplica({ keepsFieldVersions }).pull(a);
      const [kept] = client.sides;
      client.put(undefined, [client.live[1]!]);
      b.put({ ...b.sides[1], b: 2 }, [b.live[1]!]);
      a.change({ a: 2 }).resolveConflicts().compact().pull(client).resolveConflicts();
      expect(a.pull(b.resolveConflicts()).resolveConflicts().sides).toEqual([{ ...kept, a: 2, b: 2 }]);
    },
  );

  it('is not resolved by the deletion of a side that only shared its value', () => {
    const [a, b] = pair({ c: 0, m: 0 });
    const late = new MergingTestReplica().pull(a).change({ m: 2 });
    cross(a.change({ c: 1, m: 1 }), b.change({ c: 2 }));
    a.put(undefined, [a.live[a.sides.findIndex(({ c }) => c === 1)]!]);
    expect(
      a
        .pull(late)
        .resolveConflicts()
        .sides.map(({ m }) => m)
        .sort(),
    ).toEqual([1, 2]);
  });

  it('stays contested when the removed object around it is made again', () => {
    const [a, b] = pair({ o: { x: 0 }, n: 0 });
    const c = new MergingTestReplica().pull(a.change({ o: undefined }));
    b.change({ o: { x: 1 } }).change({ n: 1 });
    for (const n of [1, 2, 3]) c.change({ m: n });
    const values = c
      .pull(b)
      .pull(a.change({ o: { y: 1 } }))
      .resolveConflicts()
      .sides.map(({ o }) => o);
    expect(values).toEqual([{ y: 1 }, { x: 1, y: 1 }]);
  });

  it('may be an object that one side removed and the other one changed', () => {
    const [a, b] = pair({ o: { x: 1 }, n: 0 });
    cross(a.change({ o: undefined }), b.change({ o: { x: 1, y: 2 }, n: 1 }));
    expect(a.sides).toEqual(expect.arrayContaining([{ n: 1 }, { o: { x: 1, y: 2 }, n: 1 }]));
  });
});

describe('a deletion', () => {
  it('is not undone by a merge of edits that it had seen', () => {
    const [a, b] = pair({ n: 0 });
    const c = new MergingTestReplica().pull(a).change({ c: 1 });
    const b1 = new MergingTestReplica().pull(b.change({ b: 1 }));
    b.pull(a.change({ a: 1 })).resolveConflicts();
    a.pull(c).resolveConflicts().pull(b1).resolveConflicts().put(undefined);
    cross(a, b);
    expect([a.sides, b.sides]).toEqual([[], []]);
  });

  it('is not undone by a merge of the sides that PouchDB has deleted meanwhile', () => {
    const [a, b] = pair({ n: 0, c: 0 });
    const pouch = new MergingTestReplica({ keepsFieldVersions: false });
    pouch.pull(a.change({ a: 1, c: 1 }).pull(b.change({ b: 1, c: 2 })));
    for (const side of pouch.live) pouch.put(undefined, [side]);
    expect(a.resolveConflicts().pull(pouch).resolveConflicts().sides).toEqual([]);
  });

  it.each([undefined, { 'o.n': 'counter' } as const])('is not undone by a merge of 40 writers (rules: %o)', (rules) => {
    const first = new MergingTestReplica({ rules });
    first.put({ o: { n: 0 } });
    const writers = Array.from({ length: 41 }, (_, n) =>
      new MergingTestReplica({ rules }).pull(first).change({ o: { n: 1, [`w${n}`]: true } }),
    );
    const mergeOf = (some: MergingTestReplica[]) =>
      some.reduce((node, writer) => node.pull(writer).resolveConflicts(), new MergingTestReplica({ rules }));
    const deleter = mergeOf(writers.slice(1));
    deleter.put(undefined);
    const sidesBeside = (some: MergingTestReplica[]) => mergeOf(some).pull(deleter).resolveConflicts().sides;
    expect(sidesBeside(writers.slice(1).reverse())).toEqual([]);
    expect(sidesBeside(writers)).toMatchObject([{ o: { w0: true, n: rules ? 41 : 1 } }]);
  });

  it('of a losing side keeps an equal winner, also beside an old deletion, and that of the winner keeps nothing', () => {
    const [a, b] = pair({ n: 0 });
    const early = new MergingTestReplica().pull(a);
    early.put(undefined);
    const c = new MergingTestReplica().pull(a).change({ c: 1 });
    const [a1, b1] = [a.change({ a: 1 }), b.change({ b: 1 })].map((each) => new MergingTestReplica().pull(each));
    a.pull(b1!).resolveConflicts().pull(c).resolveConflicts();
    b.pull(c).resolveConflicts().pull(a1!).resolveConflicts().pull(a).pull(early);
    expect(b.live).toHaveLength(2);
    const pouch = new MergingTestReplica({ keepsFieldVersions: false }).pull(b);
    const other = new MergingTestReplica().pull(b);
    other.put(undefined);
    expect(other.resolveConflicts().sides).toEqual([]);
    pouch.put(undefined, [pouch.live[1]!]);
    expect(b.pull(pouch).resolveConflicts().sides).toEqual([{ n: 0, a: 1, b: 1, c: 1 }]);
  });

  it('does not take away a document without fields that somebody has made again', () => {
    const [a, b] = pair({});
    b.put({});
    b.put(undefined);
    a.put(undefined);
    a.pull(b).put({});
    expect(a.resolveConflicts().sides).toEqual([{}]);
  });

  it('loses to an edit that it had not seen', () => {
    const [a, b] = pair({ n: 0 });
    a.put(undefined);
    cross(a, b.change({ n: 1 }));
    expect([a.sides, b.sides]).toEqual([[{ n: 1 }], [{ n: 1 }]]);
  });
});

describe('field versions', () => {
  it('stay short, however often a field is written and however many are removed', () => {
    const [a] = pair({ n: 0 });
    const lengths = Array.from({ length: 600 }, (_, n) => {
      a.put({ n, [`item${n}`]: true });
      return a.fieldVersionsOf(a.live[0]!)!.length;
    });
    expect(lengths[599]).toBeLessThan(lengths[299]! * 1.05);
  });

  it('take fields with the names of built-in ones', () => {
    const [a, b] = pair(JSON.parse('{"o":{"__proto__":1,"constructor":1}}'));
    a.put(JSON.parse('{"o":{"__proto__":2,"constructor":1}}'));
    b.put(JSON.parse('{"o":{"__proto__":1,"toString":1}}'));
    expect(JSON.stringify(a.pull(b).resolveConflicts().sides)).toBe('[{"o":{"__proto__":2,"toString":1}}]');
  });

  it('hide no write on a side whose generation is lower than that of the write before it', () => {
    const [a, b] = pair({ c: 0, m: 0 });
    for (let n = 1; n < 5; n++) a.change({ c: n });
    b.pull(
      a
        .pull(b.change({ c: 9 }))
        .resolveConflicts()
        .change({ m: 1 })
        .resolveConflicts(),
    );
    a.put({ c: 9, m: 2 }, [a.live[1]!]);
    expect(
      b
        .pull(a)
        .resolveConflicts()
        .sides.map(({ m }) => m),
    ).toEqual([2, 2]);
  });

  it('hide no write of a replica that was put back to an earlier state', () => {
    const [a, b] = pair({ n: 0 });
    const [start] = a.change({ n: 1 }).live;
    b.pull(a);
    const earlier = a.graph;
    b.pull(a.change({ n: 2 }));
    a.graph = earlier;
    a.put({ n: 3 }, [start!]);
    expect(
      b
        .pull(a.change({ n: 4 }))
        .resolveConflicts()
        .sides.map(({ n }) => n)
        .sort(),
    ).toEqual([2, 4]);
  });
});
