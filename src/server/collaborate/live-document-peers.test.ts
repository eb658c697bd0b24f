import { expect, it } from 'vitest';
import { Awareness } from 'y-protocols/awareness';
import { encodeStateVector } from 'yjs';
import { createEmptyYjsDoc } from '../../core/document/text/shared-text.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { liveEditingLimits } from './limits.ts';
import { LiveDocumentPeers, liveDocumentNotOpenResponse } from './live-document-peers.ts';

it('counts a node as open whose join overtakes its answer that the live document is closed', async () => {
  const doc = createEmptyYjsDoc();
  const key = { database: 'pages', id: 'home' };
  let response = (_bytes: Uint8Array) => {};
  const others = new LiveDocumentPeers({
    key,
    stamp: () => 1,
    doc,
    awareness: new Awareness(doc),
    clock: systemClock,
    limits: liveEditingLimits,
    peers: () => ['n2'],
    request: () =>
      new Promise((resolve) => {
        response = resolve;
      }),
    author: () => '',
    editors: () => [],
    loadedRevisions: () => ({ revisions: '' }),
    edit: async () => {},
    takeWholeState: async () => {},
    mergeOnJoin: async () => true,
    runExclusive: async (work) => work(),
    onLoadedRevisions: () => {},
    onDefect: (error) => expect.unreachable(String(error)),
    onChange: () => {},
  });
  const joining = others.join();
  await others.serve('n2', { ...key, kind: 0, onBehalfOf: '', bytes: encodeStateVector(doc), stamp: 0 });
  response(liveDocumentNotOpenResponse);
  await joining;
  expect(others.open).toEqual(['n2']);
  doc.destroy();
});
