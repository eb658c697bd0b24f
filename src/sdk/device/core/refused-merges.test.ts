import { expect, it } from 'vitest';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { portableDigest128 } from '../../client/ids/sha256.ts';
import { resolveDeviceConflict } from './conflict-resolution.ts';
import type { DeviceDocumentEntry } from './document-entry.ts';
import { applyDeviceEdit } from './edits.ts';
import { buildDocumentPushOffer } from './push-offers.ts';
import { withdrawRefusedMerges } from './refused-merges.ts';

const context = { digest: portableDigest128, rule: 'merge', ms: 0, user: 'ann', writer: 'ann' } as const;
const photo = { name: 'photo', blob: 'x', contentType: 'text/plain', length: 1, digest: 'md5-x', revpos: 1 };

/** The sides after the refusal of a merge, on top of which the person has given the photo this type. */
function sidesAfterRefusal(contentType: string): number | undefined {
  const [rev, attachments] = ['1-a' as RevisionId, [photo]];
  let entry: DeviceDocumentEntry = { id: 'a', history: rev, sides: 1, versions: [{ rev, body: '{}', attachments }] };
  for (const body of ['{"a":1}', '{"b":1}'])
    ({ entry } = applyDeviceEdit(entry, { parents: [rev], body, attachments }, context));
  entry = resolveDeviceConflict(entry, context);
  const [merge, offer] = [entry.versions[0]!.rev, buildDocumentPushOffer(entry)];
  const edit = { parents: [merge], body: '{"a":1,"b":1,"c":1}', attachments: [{ ...photo, contentType }] };
  return withdrawRefusedMerges(applyDeviceEdit(entry, edit, context).entry, offer, [{ id: 'a', rev: merge }], context)
    ?.sides;
}

it('makes an edit again on the own side, unless that would lose the corrected type of an attachment', () => {
  expect(sidesAfterRefusal('text/plain')).toBe(2);
  expect(sidesAfterRefusal('image/png')).toBeUndefined();
});
