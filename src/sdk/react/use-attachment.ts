/** The hook that gives an attachment a URL, for `<img>`, `<video>` or a link. */

import type { Database, Doc } from '../client/client.ts';
import { isNodeFailure } from '../client/client-errors.ts';
import { abortableSleep, timerMsMax } from '../client/requests/waiting.ts';
import type { SyncStatus } from '../device/ports/device-types.ts';
import type { DataSource } from './data-source.ts';
import { useResource, useScope } from './external-store.ts';

export interface LiveAttachment {
  /** Undefined while the content loads, and when there is no such attachment. It is valid until the hook gives another one. */
  readonly url?: string;
  /** The reason why the content is missing. The hook tries again when a node is back. */
  readonly error?: Error;
}

const retryMsMax = 30_000;
/** An object URL has the origin of the page. A browser would run the scripts of somebody's HTML there, so other types only download. */
const passiveTypes = /^((image|audio|video)\/[\w.-]+|text\/plain|application\/pdf)(;[^,]*)?$/;

/**
 * A URL for the content of an attachment, from a client or a device. It changes with the content, and is revoked when the component goes.
 * @example const { url } = useAttachment(tasks, task, 'photo.jpg');
 */
export function useAttachment(
  database: Pick<Database<object>, 'attachment' | 'key'>,
  document: Pick<Doc<object>, '_attachments' | '_id'> | undefined,
  name: string,
): LiveAttachment {
  const stub = document?._attachments?.[name];
  const terms = [useScope(database), document?._id, name, stub?.digest, stub?.content_type];
  return useResource<LiveAttachment>(terms, {}, async (show, signal) => {
    for (let round = 0; stub && !signal.aborted; round++) {
      try {
        const content = await database.attachment(document._id, name, { signal });
        return show(content ? { url: await urlOf(content, signal) } : {});
      } catch (error) {
        show({ error: error as Error });
        await untilWorthRetrying(
          database,
          isNodeFailure(error) ? Math.min(retryMsMax, 500 * 2 ** round) : timerMsMax,
          signal,
        );
      }
    }
  });
}

/** Ends after the time, at the signal, or when the sync of a device reaches another state. */
async function untilWorthRetrying(
  database: DataSource & { readonly sync?: SyncStatus<unknown> },
  ms: number,
  signal: AbortSignal,
): Promise<void> {
  const before = database.sync?.state;
  let unsubscribe: (() => void) | undefined;
  const listen = (wake: () => void) => {
    unsubscribe = database.subscribe?.(() => database.sync?.state === before || wake());
  };
  await Promise.allSettled([abortableSleep(ms, signal, listen)]);
  unsubscribe?.();
}

async function urlOf(content: Blob, signal: AbortSignal): Promise<string> {
  // React Native has object URLs only for its native blobs. An SVG needs its type to be shown, and a data URL has no origin.
  const isNative = (globalThis as { navigator?: { product?: string } }).navigator?.product === 'ReactNative';
  if (isNative || content.type.startsWith('image/svg+xml')) return dataUrlOf(content);
  signal.throwIfAborted();
  const url = URL.createObjectURL(
    passiveTypes.test(content.type) ? content : content.slice(0, content.size, 'application/octet-stream'),
  );
  signal.addEventListener('abort', () => URL.revokeObjectURL(url));
  return url;
}

async function dataUrlOf(content: Blob): Promise<string> {
  const bytes = new Uint8Array(await content.arrayBuffer());
  let text = '';
  for (let at = 0; at < bytes.length; at += 8_192) text += String.fromCharCode(...bytes.subarray(at, at + 8_192));
  return `data:${/^[\w.+/-]*/.exec(content.type)};base64,${btoa(text)}`;
}
