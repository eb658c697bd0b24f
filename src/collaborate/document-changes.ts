/** Follows a database's changes feed for `LiveDocumentRegistry`, so that live editing sees writes from elsewhere. */

import type { Database } from '../database/database.ts';

export interface DocumentChangeListener {
  readonly onChange: (id: string) => void;
  /** Called when the database cannot be watched any more, because it is gone. */
  readonly onEnd: (error: unknown) => void;
}

export function watchDocumentChanges(database: Database, listener: DocumentChangeListener): () => void {
  const stop = new AbortController();
  const query = {
    since: database.currentSequence(),
    style: 'main_only',
    live: true,
    signal: stop.signal,
  } as const;
  void follow(database.changes(query), listener, stop.signal);
  return () => stop.abort();
}

async function follow(
  changes: ReturnType<Database['changes']>,
  { onChange, onEnd }: DocumentChangeListener,
  signal: AbortSignal,
): Promise<void> {
  try {
    for await (const { rows } of changes) for (const { id } of rows) onChange(id);
  } catch (error) {
    if (!signal.aborted) onEnd(error);
  }
}
