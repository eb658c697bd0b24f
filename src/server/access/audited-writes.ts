/**
 * Tells the audit log of changes in `_users` and `_templates`, and in the document that holds server admins and `_config`. The wiring
 * puts it around the write path of these databases, so no route, restore or replication passes it by. Replicas that only apply or
 * copy a write log nothing.
 */

import { isDeepStrictEqual } from 'node:util';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import type { AuditedChange, AuditTrail } from '../../core/runtime/audit-trail.ts';
import { yieldIfTimeSliceOver } from '../../core/runtime/time-slices.ts';
import { withOverrides } from '../../core/runtime/with-overrides.ts';
import type { Database } from '../../storage/database/database.ts';
import { templatesDatabaseName } from '../../storage/database/databases.ts';
import type { DocumentEdit, EditOutcome, ReplicatedRevision } from '../../storage/database/model.ts';
import { serverSettingsDocumentId } from '../../storage/database/settings-document.ts';
import type { DatabaseWriteOptions, DatabaseWritePath } from '../../storage/database/writing/write-path.ts';
import { parseConfigSections } from './dynamic-settings.ts';
import { passwordHashFields } from './password.ts';
import { userDocumentIdPrefix } from './user-documents.ts';

type Write = DocumentEdit | ReplicatedRevision;
/** `before` and `after` are undefined where the document is missing or deleted. */
type DocumentComparer = (
  id: string,
  before: JsonObject | undefined,
  after: JsonObject | undefined,
  wasDeleted: boolean,
) => AuditedChange | undefined;

/** An admin can write anything into the settings, and a function may hold a key. So lines show only values of these kinds. */
const shownSections = ['chttpd', 'chttpd_auth', 'cors', 'couch_peruser', 'couchdb'];
const shownTemplateFields = ['bytes_max', 'creators', 'databases_max', 'replication'];

/** @param ownTrail for writes whose options name none: those of the node itself */
export function withAuditedWrites(
  database: Database,
  path: DatabaseWritePath,
  ownTrail: AuditTrail,
): DatabaseWritePath {
  if (database.name !== '_users' && database.name !== templatesDatabaseName) return path;
  const compare: DocumentComparer = database.name === '_users' ? compareUsers : compareTemplates;
  const changeOf = ({ body, deleted, id }: Write) => {
    const [row] = database.allDocumentsByIds([id], { includeDocuments: true, showsLost: true });
    const before = row?.document === undefined || row.deleted ? undefined : parse(row.document.body);
    return compare(id, before, deleted ? undefined : parse(body), row?.deleted === true);
  };

  /** @param isWritten whether the result says that the write at this index was made */
  async function audited<Result>(
    writes: readonly Write[],
    { audit = ownTrail, isCopy, isGathered }: DatabaseWriteOptions,
    write: () => Promise<Result>,
    isWritten: (result: Result, index: number) => boolean,
  ): Promise<Result> {
    if (isCopy === true || isGathered === true) return write();
    await path.whenCommitted?.(writes.map(({ id }) => id));
    const changes: (AuditedChange | undefined)[] = [];
    for (const each of writes) {
      const isKnown = 'path' in each && database.revisionsDifference(new Map([[each.id, [each.revision]]])).size === 0;
      changes.push(isKnown ? undefined : changeOf(each));
      await yieldIfTimeSliceOver(`database:${database.name}`);
    }
    return audit.run(write, (result) =>
      changes.flatMap((change, at) => (change && (result === undefined || isWritten(result, at)) ? [change] : [])),
    );
  }

  const isWritten = (outcomes: readonly EditOutcome[], index: number) => outcomes[index]?.kind === 'written';
  const transact = path.transact?.bind(path);
  return withOverrides<DatabaseWritePath, Partial<DatabaseWritePath>>(path, {
    edit: (edits, options) => audited(edits, options, () => path.edit(edits, options), isWritten),
    insert: (revisions, options) => audited(revisions, options, () => path.insert(revisions, options), isWritten),
    ...(transact && {
      transact: (transaction, options) =>
        audited(
          transaction.edits,
          options,
          () => transact(transaction, options),
          ({ kind }) => kind === 'written',
        ),
    }),
    purge: (request, options) =>
      (options.audit ?? ownTrail).run(
        () => path.purge(request, options),
        (purged) =>
          [...(purged ?? request)].flatMap(([id, revisions]): AuditedChange[] => {
            const [subject, target] =
              database.name === '_users' ? (['user', userNameOf(id)] as const) : (['template', id] as const);
            return revisions.length === 0 ? [] : [{ action: `${subject}.purge`, target }];
          }),
      ),
    writeLocal(local, options) {
      if (database.name !== '_users' || local.id !== serverSettingsDocumentId) return path.writeLocal(local, options);
      const changes = compareSettings(database.readLocal(local.id)?.body, local.body);
      return (options.audit ?? ownTrail).run(
        () => path.writeLocal(local, options),
        () => changes,
      );
    },
  });
}

/** A sign-up gives no right, so a new user has a line only with roles. An account over a tombstone inherits the rights of its name. */
const compareUsers: DocumentComparer = (id, before, after, wasDeleted) => {
  const target = userNameOf(id);
  if (after === undefined) return before && { action: 'user.delete', target };
  if (id.startsWith('_design/')) return { action: 'user.design', target };
  const [from, to] = [rolesOf(before), rolesOf(after)];
  const roles = isDeepStrictEqual(from, to) ? undefined : { from, to };
  const hasNewPassword = before !== undefined && passwordHashFields.some((field) => before[field] !== after[field]);
  if (roles === undefined && !hasNewPassword && !wasDeleted) return undefined;
  return {
    action: before ? 'user.change' : 'user.create',
    target,
    change: { roles, new_password: hasNewPassword || undefined, was_deleted: wasDeleted || undefined },
  };
};

const compareTemplates: DocumentComparer = (target, before, after) => {
  if (after === undefined) return before && { action: 'template.delete', target };
  const fields = Object.keys({ ...before, ...after }).filter((name) => !isDeepStrictEqual(before?.[name], after[name]));
  const values = fields.filter((name) => shownTemplateFields.includes(name)).map((name) => [name, after[name] ?? null]);
  return { action: 'template.set', target, change: { fields, ...Object.fromEntries(values) } };
};

function compareSettings(before: Uint8Array | undefined, after: Uint8Array | undefined): readonly AuditedChange[] {
  const [old, next] = [parseConfigSections(before), parseConfigSections(after)];
  // This section only records which password of `--admin` a line of `admins` has replaced.
  const sections = [...new Set([...old.keys(), ...next.keys()])].filter((section) => section !== 'replaced admins');
  return sections.flatMap((section) => {
    const names = new Set([...(old.get(section)?.keys() ?? []), ...(next.get(section)?.keys() ?? [])]);
    return [...names].flatMap((name): AuditedChange[] => {
      const [from = null, to = null] = [old.get(section)?.get(name), next.get(section)?.get(name)];
      if (from === to) return [];
      const verb = to === null ? 'delete' : 'set';
      if (section === 'admins') return [{ action: `admin.${verb}`, target: name }];
      return [
        {
          action: `config.${verb}`,
          target: `${section}/${name}`,
          change: shownSections.includes(section) ? { from, to } : {},
        },
      ];
    });
  });
}

function userNameOf(id: string): string {
  return id.startsWith(userDocumentIdPrefix) ? id.slice(userDocumentIdPrefix.length) : id;
}

function rolesOf(user: JsonObject | undefined): readonly string[] {
  return Array.isArray(user?.roles) ? user.roles.filter((role) => typeof role === 'string').toSorted() : [];
}

function parse(body: Uint8Array): JsonObject {
  return JSON.parse(Buffer.from(body).toString());
}
