/**
 * Parses the names of shared databases, for the sharing service and for restores. `list-5d1f…e2-groceries` has a
 * template, a digest of its creator's name, and an id. So a device can name a database while it is offline, and nobody
 * can take a name that another person will choose.
 */

import { createHash } from 'node:crypto';

/** A template is too short to contain a maker, so a name can be read in only one way. */
const template = '[a-z][a-z0-9_-]{0,31}';
const templateName = new RegExp(`^${template}$`);
const databaseName = new RegExp(`^(${template})-([0-9a-f]{32})-[a-z0-9_-]{1,64}$`);

/** The template that applies to the databases of users. Nobody creates databases from it. */
export const perUserDatabaseTemplateName = 'userdb';

export interface SharedDatabaseNameParts {
  readonly template: string;
  readonly creatorHash: string;
}

export function isDatabaseTemplateName(name: string): boolean {
  return templateName.test(name);
}

export function splitSharedDatabaseName(database: string): SharedDatabaseNameParts | undefined {
  const [, template, creatorHash] = databaseName.exec(database) ?? [];
  if (template === undefined || creatorHash === undefined || template === perUserDatabaseTemplateName) return undefined;
  return { template, creatorHash };
}

export function databaseCreatorNameHashOf(person: string): string {
  return sha256HexOfText(person).slice(0, 32);
}

export function sha256HexOfText(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}
