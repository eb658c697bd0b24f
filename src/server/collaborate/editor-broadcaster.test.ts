import * as fc from 'fast-check';
import { createDecoder, readVarUint, readVarUint8Array } from 'lib0/decoding';
import { expect, it } from 'vitest';
import { Awareness, applyAwarenessUpdate } from 'y-protocols/awareness';
import { applyUpdate, Doc } from 'yjs';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { EditorBroadcaster } from './editor-broadcaster.ts';
import type { EditorConnection } from './editor-connection.ts';
import { yjsAwarenessMessageType } from './editor-messages.ts';
import { liveEditingLimits } from './limits.ts';

it('sends no cursor ahead of its text, whatever is typed while a broadcast is under way', () =>
  fc.assert(
    fc.property(fc.array(fc.integer({ min: 1, max: 3 }), { minLength: 1 }), async (bursts) => {
      const [writer, reader] = [new Awareness(new Doc()), new Awareness(new Doc())];
      const [typed, shown] = [writer.doc.getText(), reader.doc.getText()];
      const burstsLeft = [...bursts];
      const typeNextBurst = () => {
        for (let left = burstsLeft.shift() ?? 0; left > 0; left--) {
          typed.insert(typed.length, 'a');
          writer.setLocalState({ cursor: typed.length });
          broadcaster.broadcastPresence([writer.clientID]);
        }
      };
      const cursor = () => reader.getStates().get(writer.clientID)?.cursor ?? 0;
      const errors: unknown[] = [];
      const send = (message: Uint8Array) => {
        const decoder = createDecoder(message);
        if (readVarUint(decoder) === yjsAwarenessMessageType)
          applyAwarenessUpdate(reader, readVarUint8Array(decoder), undefined);
        else {
          readVarUint(decoder);
          applyUpdate(reader.doc, readVarUint8Array(decoder));
        }
        if (cursor() > shown.length) errors.push(`a cursor at ${cursor()} in a text of ${shown.length}`);
        // A broadcast may pause after each message, and the node then reads what the editors have sent.
        typeNextBurst();
      };
      const broadcaster = new EditorBroadcaster({
        editors: new Set([{ send } as EditorConnection]),
        awareness: writer,
        clock: systemClock,
        // A broadcast that began at once would let the writer type inside a transaction of Yjs.
        limits: { ...liveEditingLimits, unbatchedEditorsMax: 0 },
        tenant: 'database:pages',
        onDefect: (error) => errors.push(error),
      });
      writer.doc.on('update', (update, origin, _doc, { beforeState }) =>
        broadcaster.broadcastEdit({
          updates: [update],
          origin,
          before: beforeState,
          isFormattingCleanup: false,
          lost: [],
        }),
      );
      try {
        typeNextBurst();
        const length = bursts.reduce((sum, burst) => sum + burst);
        await expect.poll(() => [shown.length, cursor()], { interval: 1 }).toEqual([length, length]);
        expect(errors).toEqual([]);
      } finally {
        for (const { doc } of [writer, reader]) doc.destroy();
      }
    }),
  ));
