/**
 * Finds the fields that an app's `upgrade` *converts* in their place, such as `'3'` to `3`, or `null` to `'none'`. A person's
 * concurrent value may take the place of such a one, because the upgrade converts that too when it is read.
 *
 * That is not so where changes belong together. An upgrade that turns euros into cents and counts a version up would take a person's
 * concurrent euros for cents. Only the upgrade can tell, so it is tried on mixtures of the document's two shapes.
 */

import { buildDocumentFromFieldPaths, type FieldPathAndValue } from '../../../core/document/json/field-paths.ts';
import { isJsonObject } from '../../../core/document/json/json-values.ts';
import { fieldNamesOfPath, listChangedFields } from './changed-fields.ts';

/** Each field costs two calls of the upgrade. */
const triedFieldsMax = 32;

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
