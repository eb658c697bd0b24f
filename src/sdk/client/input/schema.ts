/** Validates a document by the app's schema (Zod or another Standard Schema) before the client or a device writes. */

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

function throwIfIssues({ issues }: SchemaResult): void {
  if (issues) throw new SchemaError(issues);
}
