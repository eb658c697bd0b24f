import { describe, expect, it } from 'vitest';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { portableDigest128 } from '../../client/ids/sha256.ts';
import { type DeviceDocumentEntry, type DeviceWriteContext, deviceEntryLiveLeaves } from './document-entry.ts';
import { applyDraftSaveToDeviceEntry } from './draft-saves.ts';
import { canonicalDocumentBodyOf } from './edits.ts';
import { reconcileLostRevisions } from './lost-revisions.ts';
import { applyPulledDocument } from './pulled-documents.ts';
import { applyPushAcknowledgement, buildDocumentPushOffer, requeuePushedRevisions } from './push-offers.ts';

const context: DeviceWriteContext = {
  digest: portableDigest128,
  rule: 'merge',
  user: 'ann',
  ms: 0,
  writer: 'ann',
};
const acknowledged = (entry: DeviceDocumentEntry) => applyPushAcknowledgement(entry, buildDocumentPushOffer(entry));
const bodiesOf = (entry: DeviceDocumentEntry) => deviceEntryLiveLeaves(entry).map(({ body }) => JSON.parse(body));

/** A save that a node has taken, from a screen that shows `screen`. */
function saved(entry: DeviceDocumentEntry, changes: Record<string, number>, screen = entry): DeviceDocumentEntry {
  const { body: seen = '{}', rev } = deviceEntryLiveLeaves(screen)[0] ?? {};
  const wanted = canonicalDocumentBodyOf({ ...JSON.parse(seen), ...changes });
  return acknowledged(applyDraftSaveToDeviceEntry(entry, { id: entry.id, rev, seen, wanted }, context).entry);
}

/** The document without what only its author knows. */
function atNode({ history, id, sides, versions }: DeviceDocumentEntry): DeviceDocumentEntry {
  return { id, history, sides, versions: versions.map(({ body, marks, rev }) => ({ rev, body, marks })) };
}

const pulled = (entry: DeviceDocumentEntry, node: DeviceDocumentEntry) =>
  applyPulledDocument(entry, atNode(node), context);
const restored = (entry: DeviceDocumentEntry, node: DeviceDocumentEntry) =>
  pulled(reconcileLostRevisions(entry, atNode(node)), node);

const first = { ...atNode(saved({ id: 'a', history: '', sides: 0, versions: [] }, { n: 0 })), sequence: 1 };

describe('a side that the device has ended, because another one has all its changes', () => {
  const [mine, theirs] = [saved(first, { mine: 1 }), saved(first, { theirs: 1 })];
  const side = acknowledged(pulled(mine, theirs));
  const better = pulled(mine, saved(theirs, { n: 1 }));
  const ending = pulled(side, better);
  const ended = acknowledged(ending);

  it('is not ended at the next node, which may lack the other one', () => {
    expect(ending.unsent?.map(looksLikeDerivedTombstone)).toEqual([true]);
    expect(requeuePushedRevisions(ended, ending.unsent!).unsent).toBeUndefined();
  });

  it('stays at a node that has lost the other one', () => {
    const entry = restored(ended, side);
    expect(bodiesOf(entry)).toEqual([{ n: 0, mine: 1, theirs: 1 }]);
    expect(entry).toMatchObject({ unsent: undefined, refused: [{ error: 'lost', rev: better.versions[0]!.rev }] });
  });

  it('is ended again at a node that has both', () => {
    const both = applyPulledDocument(atNode(side), atNode(better), { ...context, rule: undefined });
    // A restore may come long after the device has forgotten the side and the conflict.
    const versions = ended.versions.filter(({ rev }) => rev !== side.versions[0]!.rev);
    expect(restored({ ...ended, versions, isParty: undefined }, both).unsent).toEqual(ending.unsent);
  });
});

describe("a save from a screen without the person's own value", () => {
  const written = saved(saved(first, { n: 1 }), { mine: 1 });

  it('conflicts with that value, if it was set aside as lost and has returned', () => {
    const continued = saved(atNode(written), { theirs: 1 });
    const screen = restored(pulled(written, continued), first);
    const sides = bodiesOf(saved(pulled(screen, continued), { mine: 2 }, screen));
    expect(sides.map(({ mine }) => mine).sort()).toEqual([1, 2]);
  });

  it('replaces that value, if the device has shown it all the time', () => {
    expect(bodiesOf(saved(acknowledged(restored(written, first)), { mine: 2 }, first))).toEqual([{ n: 1, mine: 2 }]);
  });
});

it("shows the node's version if an own edit is due again, whose content later edits of others have displaced", () => {
  const mine = saved(first, { mine: 1 });
  let entry = acknowledged(mine);
  for (const n of [1, 2, 3]) entry = pulled(entry, saved(atNode(entry), { n }));
  const after = restored(requeuePushedRevisions(entry, [mine.versions[0]!.rev]), first);
  expect(bodiesOf(after)).toEqual([{ n: 0 }]);
  expect(after.refused).toMatchObject([{ error: 'lost', body: '{"mine":1,"n":3}' }]);
});
