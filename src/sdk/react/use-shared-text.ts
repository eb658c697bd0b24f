/** The hook that opens a document's text for an editor. Yjs is loaded when the first text opens. */

import { useEffect, useRef } from 'react';
import type { Id } from '../client/client.ts';
import type { DeviceDatabase } from '../device/ports/device-types.ts';
import type { SharedText, TextDraft, TextOptions } from '../device/text/text.ts';
import type { DataSource } from './data-source.ts';
import { useResource, useScope } from './external-store.ts';
import { heldDraftOf } from './held-draft.ts';

export interface LiveText {
  /** Undefined until Yjs and the document are there. It stays the same object while people type. */
  readonly text?: SharedText | undefined;
  /** The reason why the text did not open, why its last save failed, or why the nodes refuse the shown edit or the person. */
  readonly error?: Error | undefined;
}

/** With this, a text opens within the click that asks for it. So its editor gets the first key, and a phone's keyboard. */
let Text: typeof SharedText | undefined;

/**
 * The shared text of a device's document, to which an editor binds. `author` defaults to the name of the person who is signed in.
 * Without an id it only loads Yjs, so that later texts open at once, and also offline.
 * @example const { text } = useSharedText(pages, id);
 */
export function useSharedText<Body extends object>(
  database: Pick<DeviceDatabase<Body>, 'draft' | 'key' | 'subscribe' | 'sync'>,
  id: Id | undefined,
  options: Partial<TextOptions> = {},
): LiveText {
  const latest = useRef(options);
  useEffect(() => {
    latest.current = options;
  });
  const open = (show: (value: LiveText) => void, signal: AbortSignal) => {
    const held = id === undefined ? undefined : heldDraftOf(database, id);
    const textOptions = {
      ...options,
      author() {
        const { author } = latest.current;
        return (typeof author === 'string' ? author : author?.()) ?? (database as DataSource).user ?? '';
      },
      onVersion: () => latest.current.onVersion?.(),
      onOutdated() {
        shown = {};
        update();
        latest.current.onOutdated?.();
      },
    };
    let shown: LiveText = {};
    let failure: Error | undefined;
    const update = () => {
      let { text } = shown;
      try {
        if (Text && held?.draft && !held.state.isLoading && !failure && !signal.aborted)
          text ??= new Text(held.draft as TextDraft, textOptions);
      } catch (error) {
        failure = error as Error;
      }
      const error = failure ?? held?.state.error;
      if (text === shown.text && error === shown.error) return;
      shown = { text, error };
      show(shown);
    };
    signal.addEventListener('abort', () => shown.text?.close());
    held?.hold(update, signal);
    void import('../device/text/text.ts')
      .then(
        (loaded) => (Text = loaded.SharedText),
        (error) => (failure = error),
      )
      .then(update);
  };
  // Functions are no part of the terms, so new ones do not open the text again.
  return useResource([useScope(database), id, options], {}, open, 'keep');
}
