/** Validates a document by the app's schema (Zod or another Standard Schema) before the client or a device writes. */

import { buildDocumentFromFieldPaths, splitFieldPath } from '../../../core/document/json/field-paths.ts';
import { SchemaError } from '../client-errors.ts';
import type { Schema, SchemaResult } from '../types/client-types.ts';

/**
 * Checks a document as readers will get it, without the fields of the database. The schema's output is not used: it may lack fields
 * that a newer app has written. Only an asynchronous schema gives a promise.
 * @throws SchemaError
 */
export function validateDocumentBySchema(schema: Schema<unknown>, document: object): Promise<void> | void {
  const { _deleted, _id } = document as { _deleted?: boolean; _id?: string };
  if (_deleted || /^_(design|local)\//.test(_id!)) return;
  const body = Object.entries(document).filter(([name]) => name[0] !== '_');
  const result = schema['~standard'].validate(Object.fromEntries(body));
  return result instanceof Promise ? result.then(throwIfIssues) : throwIfIssues(result);
}

/**
 * The client lacks the document, so the schema gets only the fields that the patch sets or unsets, and only their issues count.
 * @throws SchemaError
 */
export async function validatePatchBySchema(
  schema: Schema<unknown>,
  { set, unset }: { readonly set?: object; readonly unset?: readonly string[] },
): Promise<void> {
  const fields = Object.entries({ ...set }).map(([path, value]) => [splitFieldPath(path), value] as const);
  const removed = Array.from(unset ?? [], (path) => splitFieldPath(String(path)));
  const holders = removed.filter((path) => path.length > 1).map((path) => [path.slice(0, -1), {}] as const);
  const { issues = [] } = await schema['~standard'].validate(buildDocumentFromFieldPaths([...holders, ...fields]));
  const changed = [...removed, ...fields.map(([path]) => path)];
  const own = issues.filter(({ path = [] }) => {
    const names = Array.from(path, (step) => String(typeof step === 'object' ? step.key : step));
    return changed.some((start) => start.every((name, at) => name === names[at]));
  });
  if (own.length > 0) throw new SchemaError(own);
}

function throwIfIssues({ issues }: SchemaResult): void {
  if (issues) throw new SchemaError(issues);
}
