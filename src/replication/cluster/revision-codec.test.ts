import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { replicatedRevision } from '../../../test/support/memory-database.ts';
import { ByteReader, ByteWriter } from '../peers/message-bytes.ts';
import { decodeWireRevision, encodeWireRevision, prepareRevisionForPeerMessage } from './revision-codec.ts';

it('keeps the ids of a path, also those that are nearly hex digests', async () => {
  const patterns = [/^[0-9a-f]{32}$/, /^[0-9a-f]{30,34}$/, /^[0-9a-f]{31}[A-Gz]$/];
  const id = fc.oneof(...patterns.map((pattern) => fc.stringMatching(pattern)));
  await fc.assert(
    fc.property(fc.array(id, { minLength: 1, maxLength: 5 }), (ids) => {
      const revision = { ...replicatedRevision('one', 9, ids), attachments: [] };
      const prepared = prepareRevisionForPeerMessage(revision, ids, false);
      const writer = new ByteWriter(prepared.bytesMax);
      encodeWireRevision(writer, prepared);
      expect(decodeWireRevision(new ByteReader(writer.written())).revision.path).toEqual(revision.path);
    }),
  );
});
