/** Builds `node.databases` for programs that embed a node: checks their input, because the engine trusts callers. */

import { jsonDepthHardMax } from '../../core/config/config.ts';
import { CharsetDecodingError } from '../../core/document/charsets.ts';
import { bodyFieldNamesOf } from '../../core/document/document.ts';
import { canonicalJson } from '../../core/document/json/canonical-json.ts';
import { isJsonObject } from '../../core/document/json/json-values.ts';
import { parseLosslessJson } from '../../core/document/json/lossless-json.ts';
import { JsonParseError } from '../../core/document/json/lossless-json-parser.ts';
import { exceedsJsonDepth } from '../../core/document/json/nesting.ts';
import { failure } from '../../core/errors/errors.ts';
import { type AuditedChange, AuditTrail } from '../../core/runtime/audit-trail.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import { withOverrides } from '../../core/runtime/with-overrides.ts';
import type { NodeReadinessGate } from '../../replication/cluster/readiness/readiness-gate.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { DocumentEdit } from '../../storage/database/model.ts';
import { countPurgedDocuments } from '../../storage/database/writing/purge.ts';
import { setSecurityAudited } from '../sharing/audited-security.ts';
import type { Databases as EmbeddedDatabases } from './embedded.ts';

/** The program gets no database of which the node has only a part. The types are in embedded.ts. */
export function createEmbeddedDatabasesApi(
  databases: Databases,
  readiness: NodeReadinessGate,
  log: Logger,
): Databases & EmbeddedDatabases {
  const audit = new AuditTrail(log, { by: 'program' });
  // A program may compare databases, or use them as keys.
  const guards = new WeakMap<Database, ReturnType<typeof guard>>();
  const guarded = (database: Database) => {
    if (!guards.has(database)) guards.set(database, guard(database, audit));
    return guards.get(database)!;
  };
  return withOverrides(databases, {
    create: async (...all) =>
      guarded(
        await audit.run(
          () => databases.create(...all),
          () => [{ action: 'database.create', target: all[0] }],
        ),
      ),
    delete: (target) =>
      audit.run(
        () => databases.delete(target),
        () => [{ action: 'database.delete', target }],
      ),
    drop: (target, withIt) =>
      audit.run(
        () => databases.drop(target, withIt),
        () => [{ action: 'database.delete', target }],
      ),
    load: async (...all) => guarded(await databases.load(...all)),
    get(name) {
      readiness.requireReadable(name, 'Ask over HTTP.');
      return guarded(databases.get(name));
    },
    // Listeners run within a commit, so an error of theirs would make a stored write look failed.
    onUpdate: (listener) =>
      databases.onUpdate((update) => {
        try {
          listener(update);
        } catch (err) {
          log.error({ err }, 'a listener of onUpdate threw');
        }
      }),
  });
}

function guard(database: Database, audit: AuditTrail) {
  const { feed, name: target } = database;
  const audited = <Result>(action: AuditedChange['action'], change: object, work: () => Promise<Result>) =>
    audit.run(work, () => [{ action, target, change }]);
  return withOverrides(database, {
    edit: async (edits, options?) => database.edit(edits.map(withCanonicalBody), { ...options, audit }),
    insert: (revisions, options?) => database.insert(revisions, { ...options, audit }),
    transact: (transaction, options?) => database.transact(transaction, { ...options, audit }),
    writeLocal: (id, base, body, options?) => database.writeLocal(id, base, body, { ...options, audit }),
    replaceLocal: (local, options?) => database.replaceLocal(local, { ...options, audit }),
    deleteLocal: (id, base, options?) => database.deleteLocal(id, base, { ...options, audit }),
    purge: (request, options?) =>
      audit.run(
        () => database.purge(request, { ...options, audit }),
        (result) => [
          { action: 'database.purge', target, change: { documents: countPurgedDocuments(result?.purged ?? request) } },
        ],
      ),
    setSecurity: async (security) => setSecurityAudited(database, security, 'security.set', audit),
    setResolver: (resolver) => audited('database.replication', { resolver }, () => database.setResolver(resolver)),
    setRevisionsLimit: (limit) =>
      audited('database.settings', { revs_limit: limit }, () => database.setRevisionsLimit(limit)),
    setPurgedInfosLimit: (limit) =>
      audited('database.settings', { purged_infos_limit: limit }, () => database.setPurgedInfosLimit(limit)),
    // Released programs know these methods and properties of the database and of its feed by these names.
    inTurn: database.batchContext,
    get mending() {
      return database.repairer;
    },
    settleConflicts: database.resolveConflicts.bind(database),
    conflictsSettled: database.whenConflictsResolved.bind(database),
    changesAfter: feed.changesAfter.bind(feed),
    hasAll: feed.hasAll.bind(feed),
    hasCaughtUpWith: feed.hasCaughtUpWith.bind(feed),
    hasReached: feed.hasReached.bind(feed),
    indexFeed: feed.indexFeed.bind(feed),
    indexedNow: feed.indexedNow.bind(feed),
    mayHaveChangedSince: feed.mayHaveChangedSince.bind(feed),
    readThrough: feed.readThrough.bind(feed),
    visibleMark: feed.visiblePosition.bind(feed),
  });
}

/** Responses contain the stored bytes unchecked, so even a line end in a body would break a response. */
function withCanonicalBody(edit: DocumentEdit): DocumentEdit {
  const refusal = (fault: string) => failure('bad_request', `The body of ${JSON.stringify(edit.id)} ${fault}`);
  if (!(edit.body instanceof Uint8Array)) throw refusal('must be a Uint8Array.');
  if (exceedsJsonDepth(edit.body, jsonDepthHardMax)) throw refusal('is nested too deeply.');
  try {
    // A deletion needs no body.
    const value = edit.deleted && edit.body.length === 0 ? {} : parseLosslessJson(edit.body);
    if (!isJsonObject(value)) throw refusal('must be a JSON object.');
    const { _id, _rev, ...fields } = value;
    if (bodyFieldNamesOf(fields).length < Object.keys(fields).length)
      throw refusal('has a name that begins with an underscore.');
    return { ...edit, body: Buffer.from(canonicalJson(fields, jsonDepthHardMax)) };
  } catch (error) {
    const isOfBody = error instanceof JsonParseError || error instanceof CharsetDecodingError;
    throw isOfBody ? refusal(`is not JSON: ${error.message}`) : error;
  }
}
