/**
 * Validates and caches the templates from which users create shared databases, for the sharing service. A template is a
 * design document of `_templates` with limits, replication settings, a validation function, views and indexes.
 */

import { renderDocument } from '../../core/document/document.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { failure } from '../../core/errors/errors.ts';
import { formatUnknownNameMessage } from '../../core/errors/nearest-name.ts';
import { buildAppIndexDesigns } from '../../core/query/app-designs.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import type { IndexDesign } from '../../replication/services/indexes.ts';
import type { DocumentAccessHooks } from '../../replication/services/node-services.ts';
import type { Database } from '../../storage/database/database.ts';
import { type Databases, templatesDatabaseName } from '../../storage/database/databases.ts';
import type { DesignDocumentText } from '../../storage/database/model.ts';
import { requireServerAdmin } from '../access/database-security.ts';
import { isDatabaseTemplateName, perUserDatabaseTemplateName } from './shared-database-names.ts';

export const databaseTemplateDefaults = { bytesMax: 50_000_000, databasesMax: 20 };

const prefix = '_design/';
/** Releases before 0.6.0 cannot read a template with one of these. `app` is the note of `tercet push` on who has written it. */
const laterFields = ['views', 'indexes', 'app'];
const commonFields = ['bytes_max', 'replication', 'validate_doc_update', 'language', 'lib', ...laterFields];
const creationFields = ['databases_max', 'creators'];

export interface DatabaseTemplate {
  readonly replication: JsonObject;
  /** 0: any size. Undefined: the template does not say. */
  readonly bytesMax: number | undefined;
  readonly databasesMax: number;
  /** Roles. Undefined: everybody may create databases. */
  readonly creators: readonly string[] | undefined;
  /** Undefined for a template without a function. */
  readonly design: DesignDocumentText | undefined;
  /** The design documents with the template's views and indexes. */
  readonly indexDesigns: readonly IndexDesign[];
}

/** @param checkSupport rejects for a template that this cluster cannot serve */
export function createSharingTemplateDocumentHooks(
  checkSupport: (replication: JsonObject, hasLaterFields: boolean) => Promise<void>,
): DocumentAccessHooks {
  return {
    async beforeEdit(edit, principal) {
      requireServerAdmin(principal);
      if (edit._deleted !== true)
        await checkSupport(
          parseTemplate(edit).replication,
          laterFields.some((name) => name in edit),
        );
      return edit;
    },
    // The backup may be of a cluster with more nodes. The databases of the template still need its function.
    beforeRestore(document) {
      if (document._deleted !== true) parseTemplate(document);
    },
    beforeRead: (_, principal) => requireServerAdmin(principal),
    afterRead(document, principal) {
      requireServerAdmin(principal);
      return document;
    },
  };
}

/** @throws TercetError `bad_request` */
function parseTemplate(document: JsonObject): Omit<DatabaseTemplate, 'design'> {
  const id = String(document._id);
  const name = id.slice(prefix.length);
  if (!id.startsWith(prefix) || !isDatabaseTemplateName(name))
    throw failure(
      'bad_request',
      'The id of a template is _design/ and up to 32 of a-z, 0-9, _ and -, with a letter first.',
    );
  const known = name === perUserDatabaseTemplateName ? commonFields : [...commonFields, ...creationFields];
  const unknown = Object.keys(document).find((field) => !field.startsWith('_') && !known.includes(field));
  if (unknown !== undefined)
    throw failure('bad_request', formatUnknownNameMessage('field of this template', unknown, known));
  const { creators, replication = {} } = document;
  if (!isJsonObject(replication)) throw failure('bad_request', '`replication` must be a JSON object.');
  if (name === perUserDatabaseTemplateName && Object.keys(replication).some((setting) => setting !== 'fields'))
    throw failure('bad_request', 'The `replication` of this template has only `fields`. An option sets the strategy.');
  if (creators !== undefined && !(Array.isArray(creators) && creators.every((role) => typeof role === 'string')))
    throw failure('bad_request', '`creators` must be a list of roles.');
  const databasesMax = countIn(document, 'databases_max') ?? databaseTemplateDefaults.databasesMax;
  const indexDesigns = Object.entries(buildAppIndexDesigns(document)).map(([designId, design]) => {
    const body = Buffer.from(JSON.stringify(design));
    return { id: designId, key: `template ${sha256Digest128(body)}`, body };
  });
  return { replication, bytesMax: countIn(document, 'bytes_max'), databasesMax, creators, indexDesigns };
}

function countIn(document: JsonObject, name: string): number | undefined {
  const value = document[name];
  if (value === undefined || (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0)) return value;
  throw failure('bad_request', `\`${name}\` must be a whole number, 0 or more.`);
}

/** The templates on this node. Every write of a shared database asks here, so they stay in memory until `_templates` changes. */
export class DatabaseTemplateCache {
  readonly #databases: Databases;
  readonly #cached = new Map<string, DatabaseTemplate>();
  #source: { readonly database: Database; readonly changes: number } | undefined;

  constructor(databases: Databases) {
    this.#databases = databases;
  }

  /** @throws TercetError while `_templates` is being replaced, or if the disk has damaged the template */
  get(name: string): DatabaseTemplate | undefined {
    const database = this.#database();
    if (database === undefined) return undefined;
    if (this.#source?.database !== database || this.#source.changes !== database.designChanges) {
      this.#source = { database, changes: database.designChanges };
      this.#cached.clear();
    }
    const template = this.#cached.get(name) ?? readTemplate(database, name);
    if (template !== undefined) this.#cached.set(name, template);
    return template;
  }

  /** The templates from which people create databases. @throws as {@link get} */
  async names(): Promise<readonly string[]> {
    const names: string[] = [];
    const query = { startKey: prefix, endKey: '_design0', inclusiveEnd: false };
    for await (const rows of this.#database()?.allDocuments(query) ?? [])
      names.push(...rows.map(({ id }) => id.slice(prefix.length)));
    return names.filter((name) => name !== perUserDatabaseTemplateName);
  }

  #database(): Database | undefined {
    return this.#databases.has(templatesDatabaseName) ? this.#databases.get(templatesDatabaseName) : undefined;
  }
}

function readTemplate(database: Database, name: string): DatabaseTemplate | undefined {
  const id = prefix + name;
  const outcome = database.read(id);
  if (outcome.kind !== 'found') return undefined;
  const bytes = renderDocument(outcome.document);
  const text = Buffer.from(bytes).toString();
  const document: JsonObject = JSON.parse(text);
  const design = document.validate_doc_update === undefined ? undefined : { id, digest: sha256Digest128(bytes), text };
  return { ...parseTemplate(document), design };
}
