/** Finds and calls an app's function `upgrade`, for the client, the worker and the device. */

import { invalidCallError } from '../client-errors.ts';
import { checkIsDocument } from '../input/whole-documents.ts';
import { parseSharedDatabaseName } from '../people/shared-database-names.ts';
import type { AppVersion } from '../types/client-types.ts';

type Upgrade<Document> = (document: Document) => Document;
export type UpgradeDefinition = NonNullable<AppVersion['perUser']>;

/** What the app's config file declares for a database. */
export function definitionOf(app: AppVersion | undefined, database: string): UpgradeDefinition | undefined {
  const template = parseSharedDatabaseName(database)?.template;
  const ofUser = database.startsWith(app?.perUserPrefix ?? 'userdb-') ? app?.perUser : undefined;
  return app?.databases?.[database] ?? (template ? app?.templates?.[template] : ofUser);
}

export function declaredUpgradeOf<Document>(
  app: AppVersion | undefined,
  database: string,
): Upgrade<Document> | undefined {
  return definitionOf(app, database)?.upgrade as Upgrade<Document> | undefined;
}

/** A function that lists the fields of its result leaves out those with an underscore. They stay, or the next write would delete the attachments. */
export function runUpgrade<Document extends object>(upgrade: Upgrade<Document>, document: Document): Document {
  const reserved = Object.entries(document).filter(([name]) => name[0] === '_');
  const result: Document & { then?: unknown } = upgrade(document) ?? document;
  if (typeof result.then === 'function') throw new TypeError('`upgrade` must not be async.');
  checkIsDocument(result, 'The result of `upgrade`');
  return reserved.every(([name]) => name in result) ? result : { ...Object.fromEntries(reserved), ...result };
}

/** Each write would change such a document again. */
export function unstableUpgradeError(id: unknown) {
  const reason = `\`upgrade\` changes its own result for "${id}". It must leave a document of today's shape as it is.`;
  return invalidCallError(reason, 'not_upgraded');
}
