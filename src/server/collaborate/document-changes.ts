/** Follows a database's changes feed for `LiveDocumentRegistry`, so that live editing sees writes from elsewhere. */

import type { Database } from '../../storage/database/database.ts';

export interface DocumentChangeListener {
  readonly onChange: (id: string) => void;
  /** Called when the database cannot be watched any more, because it is gone. */
  readonly onEnd: (error: unknown) => void;
}

/** Reports the changes from now on, until the returned function is called. */
export function watchDocumentChanges(database: Database, { onChange, onEnd }: DocumentChangeListener): () => void {
  const stop = new AbortController();
  const { signal } = stop;
  const changes = database.changes({ since: database.currentSequence(), style: 'main_only', live: true, signal });
  const follow = async () => {
    try {
      for await (const { rows } of changes) for (const { id } of rows) onChange(id);
    } catch (error) {
      if (!signal.aborted) onEnd(error);
    }
  };
  void follow();
  return () => stop.abort();
}
