/**
 * Decides which object an app gets from a browser device's `database(name, options)`, when it calls that more than once.
 *
 * A selector and a schema belong to a view. All views of a database share its replica, which syncs the documents of them all.
 * The other options belong to the replica. A component may build its options anew in each render, so options are compared by
 * their text, and equal ones give the same object.
 */

import { validateDocumentBySchema } from '../../client/input/schema.ts';
import type { Schema } from '../../client/types/client-types.ts';
import type { DatabaseOptions, DeviceDatabase } from '../ports/device-types.ts';

export interface DeviceDatabaseView {
  /** A copy. Undefined for all documents. */
  readonly selector: object | undefined;
  schema: Schema<unknown> | undefined;
  /** Taken at once, because a schema may fill caches when it is used. */
  schemaText?: string | undefined;
  /** The object that the program has. */
  calls?: DeviceDatabase<object>;
}

/** Finds the view, or adds it to `views`. A call without a schema keeps that of an earlier one. */
export function viewForOptions<Body>(
  views: DeviceDatabaseView[],
  { schema, selector }: DatabaseOptions<Body>,
): DeviceDatabaseView {
  const selectorText = JSON.stringify(selector);
  const fits = (view: DeviceDatabaseView) =>
    JSON.stringify(view.selector) === selectorText &&
    (!schema || !view.schemaText || view.schema === schema || view.schemaText === optionTextOf(schema));
  let view = views.find(fits);
  if (!view) {
    view = { selector: selectorText && JSON.parse(selectorText), schema: views[0]?.schema };
    views.push(view);
  }
  if (schema) {
    view.schema = schema;
    view.schemaText ??= optionTextOf(schema);
  }
  return view;
}

/** A function counts by its source. Zod 3 shows the fields of an object only through its getter `shape`. */
export function optionTextOf(option: unknown): string {
  const seen = new Set();
  try {
    return JSON.stringify(option, (_, value) => {
      if (/function|bigint/.test(typeof value)) return String(value);
      if (!value?.['~standard']) return value;
      return !seen.has(value) && seen.add(value) && { ...value, shape: value.shape };
    });
  } catch {
    // A schema that builds its parts without end has no text, and the latest one counts.
    return 'endless';
  }
}

/** Only an asynchronous schema gives a promise. @throws SchemaError */
export function checkBodyInView({ schema }: DeviceDatabaseView, body: string): Promise<void> | void {
  return schema && validateDocumentBySchema(schema, JSON.parse(body));
}
