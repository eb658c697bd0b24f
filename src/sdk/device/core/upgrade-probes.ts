/**
 * Finds out what an app's `upgrade` does to single fields, by trying it on made-up documents. edits.ts records the answers.
 *
 * It *renames* a field if any value under the old name becomes that of the new name, and nothing else depends on it.
 *
 * It *converts* a field in its place, such as `'3'` to `3`, or `null` to `'none'`. A person's
 * concurrent value may take the place of such a one, because the upgrade converts that too when it is read.
 *
 * That is not so where changes belong together. An upgrade that turns euros into cents and counts a version up would take a person's
 * concurrent euros for cents. Only the upgrade can tell, so it is tried on mixtures of the document's two shapes.
 */

import { canonicalStoredJson } from '../../../core/document/json/canonical-json.ts';
import { buildDocumentFromFieldPaths, type FieldPathAndValue } from '../../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../../core/document/json/json-values.ts';
import { documentRuleScope } from '../../../core/document/merge/field-rules.ts';
import type { RenamedField } from '../../../core/document/merge/renamed-fields.ts';
import type { SyncedRevision } from '../../../core/sync/synced-document.ts';
import { fieldNamesOfPath, listChangedFields } from './changed-fields.ts';
import type { DeviceWriteContext } from './document-entry.ts';

/** Each field costs two calls of the upgrade. */
const triedFieldsMax = 32;

/** Also those that the version lacks, because an old app may add them. Objects, counters, sets and shared texts are not one value. */
export function findRenamedFields(
  id: string,
  version: SyncedRevision,
  { rules, upgradedBodyOf }: DeviceWriteContext,
): RenamedField[] {
  if (!upgradedBodyOf) return [];
  const before = JSON.parse(version.body);
  const names = new Set(Object.keys(before));
  const upgrade = (fields: JsonObject, onRead?: (name: string) => void): JsonObject | undefined => {
    try {
      return JSON.parse(upgradedBodyOf(id, { ...version, body: JSON.stringify(fields) }, onRead));
    } catch {
      // An upgrade that looks at the value does more than renaming it.
      return undefined;
    }
  };
  const after = upgrade(before, (name) => names.add(name));
  if (!after) return [];
  const ruleOf = (name: string) => documentRuleScope(rules).inside(name).rule;
  const isOneValue = (name: string) =>
    !/^(_|text$|yjs$)/.test(name) && !['counter', 'set'].includes(ruleOf(name)) && !isJsonObject(after[name]);
  const isSame = (a: unknown, b: unknown) => canonicalStoredJson(a) === canonicalStoredJson(b);
  const gone = [...names].filter((name) => !(name in after) && isOneValue(name)).slice(0, triedFieldsMax);
  return gone.flatMap((from) => {
    const probe = [{ from }];
    const tried = [before, after].map((fields) => upgrade({ ...fields, [from]: probe }));
    const to = Object.keys({ ...tried[0] }).find((name) => isSame(tried[0]![name], probe));
    if (to === undefined || !isOneValue(to) || (from in before && !(to in after && isSame(before[from], after[to]))))
      return [];
    return tried.every((each) => each && isSame(each, { ...after, [to]: probe }))
      ? { from, to, isTimed: ruleOf(to) === 'latest' }
      : [];
  });
}

/** Whether the upgrade joins an old field with the new one, when a document has both. Neither value is hidden then. */
export function keepsBothValues(id: string, version: SyncedRevision, { upgradedBodyOf }: DeviceWriteContext): boolean {
  if (!upgradedBodyOf) return false;
  try {
    const wanted = upgradedBodyOf(id, version);
    const both = JSON.stringify({ ...JSON.parse(version.body), ...JSON.parse(wanted) });
    return upgradedBodyOf(id, { ...version, body: both }) !== wanted;
  } catch {
    // An upgrade that cannot read a mixture of shapes must not get one from a merge.
    return false;
  }
}

/** @returns the fields with their new values */
export function findConvertedFields(body: string, upgrade: (body: string) => string): FieldPathAndValue[] {
  const wanted = upgrade(body);
  const [before, after] = [JSON.parse(body), JSON.parse(wanted)];
  const leadsToWanted = (field: FieldPathAndValue, others: typeof before) => {
    try {
      return upgrade(JSON.stringify(buildDocumentFromFieldPaths([field], others))) === wanted;
    } catch {
      // An upgrade that cannot read a mixture of shapes must not get one from a merge.
      return false;
    }
  };
  return listChangedFields(before, after)
    .filter(([, old, next]) => old !== undefined && next !== undefined && !isJsonObject(old))
    .slice(0, triedFieldsMax)
    .flatMap(([text, old, next]) => {
      const path = fieldNamesOfPath(text);
      return leadsToWanted([path, old], after) && leadsToWanted([path, next], before) ? [[path, next] as const] : [];
    });
}
