import { dictionary } from '../../examples/shared/language.ts';
import { isJsonObject, type JsonObject } from '../../src/core/document/json/json-values.ts';
import { parseLosslessJson } from '../../src/core/document/json/lossless-json.ts';

const words = dictionary({
  en: { broken: 'The text is not JSON', noObject: 'The text must be one object: { … }' },
  ko: { broken: 'JSON 형식이 아닙니다', noObject: '{ … } 꼴의 객체 하나여야 합니다.' },
});

/** Reads with the nodes' own reader, which keeps long numbers and names the place and the cause of a fault. */
export function readObject(text: string): JsonObject {
  let value: unknown;
  try {
    value = parseLosslessJson(new TextEncoder().encode(text));
  } catch (cause) {
    throw new Error(`${words().broken}: ${(cause as Error).message}`, { cause });
  }
  if (!isJsonObject(value)) throw new Error(words().noObject);
  return value;
}

/** Throws as {@link readObject} does, and is several times as fast for a sound text with long numbers. */
export function checkObject(text: string): void {
  try {
    if (isJsonObject(JSON.parse(text))) return;
  } catch {
    // The other reader names the cause.
  }
  readObject(text);
}
