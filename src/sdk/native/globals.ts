/**
 * The globals that Tercet's code and its Yjs see in React Native. scripts/make-native.mjs binds each name to its export here, so
 * the app keeps its own globals. The other files of this folder reach the app's globals through `globalThis`.
 */

import { ByteBlob, hasBlobsOfBytes } from './byte-blob.ts';
import { fillWithUniqueBytes } from './random-bytes.ts';
import { Utf8Decoder } from './utf8-decoder.ts';
import { fetchByXhr } from './xhr-fetch.ts';

export const Blob = hasBlobsOfBytes() ? globalThis.Blob : ByteBlob;
/** Not for secrets: those come from `randomSecretHex`. */
export const crypto = { getRandomValues: fillWithUniqueBytes, subtle: undefined };
export const fetch = fetchByXhr;
/** No request can send a stream, although Expo has the class. */
export const ReadableStream = undefined;
export const TextDecoder = globalThis.TextDecoder ?? Utf8Decoder;
