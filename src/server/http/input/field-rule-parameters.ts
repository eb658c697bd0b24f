/** Checks the setting `fields` of a request or a template, for replication-parameters.ts. Devices take rules as they get them. */

import { limits } from '../../../core/config/config.ts';
import { parseFieldPath } from '../../../core/document/json/field-paths.ts';
import { isJsonObject } from '../../../core/document/json/json-values.ts';
import { type FieldRuleName, type FieldRules, isMoveRule } from '../../../core/document/merge/field-rules.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import { formatUnknownNameMessage } from '../../../core/errors/nearest-name.ts';
import type { RequestParameterReader } from './parameter-source.ts';

const ruleNames: readonly FieldRuleName[] = ['counter', 'set', 'latest', 'conflict'];

/** Undefined: the request does not say. Null: it asks for no rules. @throws TercetError `bad_request` */
export function parseFieldRules({ read }: RequestParameterReader): FieldRules | null | undefined {
  const fields = read('fields');
  if (fields === undefined || fields === null) return fields;
  if (!isJsonObject(fields))
    throw failure('bad_request', '`fields` must be a JSON object in the body, such as {"votes": "counter"}.');
  const limit = 'fieldRulesBytesMax';
  if (Buffer.byteLength(JSON.stringify(fields)) > limits[limit])
    throw failure('bad_request', `\`fields\` has at most ${limits[limit]} bytes (${limit}).`, { limit });
  const paths = new Set<string>();
  for (const [path, rule] of Object.entries(fields)) {
    if (path === '_deleted' && rule !== 'latest')
      throw wrongRuleError(path, 'Its only rule is latest. Without it, an edit wins against a concurrent deletion.');
    const names = isMoveRule(path) ? path : JSON.stringify(parseRulePath(path));
    if (paths.has(names)) throw wrongRuleError(path, 'Another path names the same field.');
    paths.add(names);
    if (typeof rule !== 'string')
      throw wrongRuleError(path, `A rule is one of ${ruleNames.join(', ')}. A nested field has a path such as "a.b".`);
    if (!ruleNames.some((known) => known === rule))
      throw wrongRuleError(path, formatUnknownNameMessage('rule', rule, ruleNames));
  }
  return paths.size === 0 ? null : (fields as FieldRules);
}

/** @throws TercetError `bad_request` if a rule names a field of the shared text */
export function rejectRulesForSharedText(fields: FieldRules): void {
  const taken = Object.keys(fields).find(
    (path) => !isMoveRule(path) && ['text', 'yjs'].includes(parseFieldPath(path)[0]!),
  );
  if (taken !== undefined) throw wrongRuleError(taken, 'The resolver text merges this field.');
}

function parseRulePath(path: string): readonly string[] {
  if (path.startsWith('_') && path !== '_deleted')
    throw wrongRuleError(path, 'Fields that begin with an underscore have no rules, except `_deleted`.');
  let names: readonly string[];
  try {
    names = parseFieldPath(path);
  } catch (cause) {
    throw cause instanceof TercetError ? wrongRuleError(path, 'The path has an empty name.') : cause;
  }
  if (names.some((name) => name !== '*' && name.includes('*')))
    throw wrongRuleError(path, '* stands for one whole name, as in "poll.*".');
  return names;
}

function wrongRuleError(path: string, why: string): TercetError {
  return failure('bad_request', `The rule for ${JSON.stringify(path)} in \`fields\` is wrong. ${why}`);
}
