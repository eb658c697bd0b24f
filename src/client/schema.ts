/** Checks documents by a schema of Zod, Valibot, ArkType or any other library that follows Standard Schema. */

import { SchemaError } from './client-errors.ts';
import type { Schema, SchemaResult } from './client-types.ts';

/**
 * Judges a document as readers will get it, without the members of the database. The schema's output is not used: it may lack members
 * that a newer app has written. Only an asynchronous schema gives a promise.
 * @throws SchemaError
 */
export function checkBySchema(schema: Schema<unknown> | undefined, document: object): Promise<void> | void {
  const { _deleted, _id } = document as { _deleted?: boolean; _id?: string };
  if (!schema || _deleted || /^_(design|local)\//.test(_id!)) return;
  const body = Object.entries(document).filter(([name]) => name[0] !== '_');
  const result = schema['~standard'].validate(Object.fromEntries(body));
  return result instanceof Promise ? result.then(throwIfIssues) : throwIfIssues(result);
}

function throwIfIssues({ issues }: SchemaResult): void {
  if (issues) throw new SchemaError(issues);
}
