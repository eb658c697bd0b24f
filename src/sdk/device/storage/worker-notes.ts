/**
 * The notes of a device in a Web Worker or service worker, which has no `localStorage`. They are in memory, and reach IndexedDB a
 * moment later. The workers of an origin share them, and its pages have their own.
 */

import type { DeviceStorage, SynchronousKeyValueStore } from '../ports/storage.ts';
import { singlePageWrite } from './single-page.ts';

const notesPage = { space: 'notes', from: 0, limit: 1 };

export function createWorkerNotes(
  pages: DeviceStorage['pages'],
  onFault: (error: unknown) => void,
): SynchronousKeyValueStore {
  let notes: Record<string, string | undefined> = {};
  /** A write has only the changed keys, so that it undoes no write of another worker. */
  const unsaved = new Map<string, string | undefined>();
  let isSaving = false;

  async function save(): Promise<void> {
    isSaving = true;
    try {
      while (unsaved.size > 0) {
        const changes = [...unsaved];
        await pages({ ...notesPage, access: 'relaxed' }, ([page]) => {
          const text = JSON.stringify({ ...JSON.parse(page?.text ?? '{}'), ...Object.fromEntries(changes) });
          return singlePageWrite(text);
        });
        for (const [key, text] of changes) if (unsaved.get(key) === text) unsaved.delete(key);
      }
    } finally {
      isSaving = false;
    }
  }

  return {
    load: () =>
      pages({ ...notesPage, access: 'read' }, ([page]) => {
        notes = { ...JSON.parse(page?.text ?? '{}'), ...notes };
        return undefined;
      }),
    get: (key) => notes[key],
    set(key, text) {
      if (notes[key] === text) return;
      notes[key] = text;
      unsaved.set(key, text);
      if (!isSaving) save().catch(onFault);
    },
    keys: () => Object.keys(notes).filter((key) => notes[key] !== undefined),
  };
}
