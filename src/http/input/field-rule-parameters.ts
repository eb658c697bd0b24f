/** Checks the setting `fields` of a request, for replication-parameters.ts. Devices take rules as they get them. */

import { isJsonObject } from '../../document/json/json-values.ts';
import type { FieldRules } from '../../document/merge/field-rules.ts';
import type { RequestParameterReader } from './parameter-source.ts';

/** Undefined: the request does not say, or has no rule. @throws TercetError as `parameters.invalid` makes it */
export function parseFieldRules({ invalid, read }: RequestParameterReader): FieldRules | undefined {
  const fields = read('fields') ?? {};
  if (!isJsonObject(fields)) throw invalid('`fields` must be a JSON object such as {"votes": "counter"}.');
  return Object.keys(fields).length === 0 ? undefined : (fields as FieldRules);
}
