/** Checks the JSON values that operations and endpoints get from clients. */

import { limits } from '../../core/config/config.ts';
import { isLargeJsonValue } from '../../core/document/json/canonical-json.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import { isJsonObject, keysInSourceOrder } from '../../core/document/json/json-values.ts';
import { failure } from '../../core/errors/errors.ts';

/** No endpoint knows a tenth as many. */
const parametersMax = 1_000;

/** @throws TercetError `bad_request` if the value is not an object */
export function requireJsonObject(value: unknown, reason = 'Request body must be a JSON object'): JsonObject {
  if (!isJsonObject(value)) throw failure('bad_request', reason);
  return value;
}

/** `__proto__` and inherited names get no special treatment. */
export function ownJsonField(object: JsonObject, name: string): unknown {
  return Object.hasOwn(object, name) ? object[name] : undefined;
}

/** A value that is short enough to be looked at, copied and shown in one step. @throws TercetError `too_large` */
export function checkRequestParameterSize<Value>(value: Value): Value {
  if (!isLargeJsonValue(value, limits.parameterBytesMax)) return value;
  const reason = `A key or the other parameters have more than ${limits.parameterBytesMax} bytes (parameterBytesMax).`;
  throw failure('too_large', reason, { limit: 'parameterBytesMax' });
}

/** The parameters in a body, without its `long` fields, which have limits of their own. @throws as {@link checkRequestParameterSize} */
export function extractSmallBodyParameters(body: JsonObject, long: readonly string[]): JsonObject {
  const names = keysInSourceOrder(body);
  if (names.length > parametersMax)
    throw failure('too_large', `The request has more than ${parametersMax} parameters.`);
  return checkRequestParameterSize(
    Object.fromEntries(names.flatMap((name) => (long.includes(name) ? [] : [[name, body[name]]]))),
  );
}
