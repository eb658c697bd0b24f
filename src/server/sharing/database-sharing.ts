/** The service for databases that users share. HTTP handlers and write checks ask it for templates, people, limits. */

import { TercetError } from '../../core/errors/errors.ts';
import type { RandomSource } from '../../core/runtime/ports.ts';
import type { IndexDesign } from '../../replication/services/indexes.ts';
import type { DocumentAccessHooks } from '../../replication/services/node-services.ts';
import type {
  DatabaseSharingServices,
  SharedDatabaseListEntry,
  SharingInvitation,
  SharingPrincipal,
  UserNameAndRoles,
} from '../../replication/services/sharing.ts';
import type { DatabaseTemplateValidationFunction } from '../../storage/database/admission/write-validator.ts';
import type { Database } from '../../storage/database/database.ts';
import { templatesDatabaseName } from '../../storage/database/databases.ts';
import { grantedDatabaseRight } from '../access/database-security.ts';
import { findDatabaseDeletion } from './database-deletions.ts';
import {
  accountDeletionRevisionOf,
  DeletedAccountCleanup,
  type DeletedAccountCleanupContext,
} from './deleted-account-cleanup.ts';
import { LeaderSideSharingCommands, type LeaderSideSharingCommandsContext } from './leader-sharing-commands.ts';
import { isNodeRunLost, NodeRuns } from './node-runs.ts';
import { readDatabasesReplacedByRestore } from './restore-replacements.ts';
import { listOpenDbInvitations } from './rights.ts';
import { SharedDatabaseIndex } from './shared-database-index.ts';
import {
  databaseCreatorNameHashOf,
  isDatabaseTemplateName,
  perUserDatabaseTemplateName,
  splitSharedDatabaseName,
} from './shared-database-names.ts';
import {
  createSharingTemplateDocumentHooks,
  type DatabaseTemplate,
  DatabaseTemplateCache,
  databaseTemplateDefaults,
} from './templates.ts';
import { sharedDatabaseTitleOf } from './titles.ts';

export type DatabaseSharingContext = Omit<
  LeaderSideSharingCommandsContext & DeletedAccountCleanupContext,
  'changes' | 'index' | 'isDeleted' | 'templates'
> & { readonly isOfUser: (database: string) => boolean; readonly random: RandomSource };

export class DatabaseSharing implements DatabaseSharingServices {
  readonly changes: LeaderSideSharingCommands;
  readonly deletedAccountCleanup: DeletedAccountCleanup;
  readonly templateHooks: DocumentAccessHooks;
  readonly #context: DatabaseSharingContext;
  readonly #index: SharedDatabaseIndex;
  readonly #templates: DatabaseTemplateCache;
  readonly #runs: NodeRuns;
  readonly #watchers = new Set<() => void>();

  constructor(context: DatabaseSharingContext) {
    const { databases, replicationOf } = context;
    const [index, templates] = [new SharedDatabaseIndex(databases), new DatabaseTemplateCache(databases)];
    this.#context = context;
    this.#index = index;
    this.#templates = templates;
    this.#runs = new NodeRuns(context.random);
    const isDeleted = (person: string) => accountDeletionRevisionOf(person, context) !== undefined;
    this.changes = new LeaderSideSharingCommands({ ...context, index, isDeleted, templates });
    this.deletedAccountCleanup = new DeletedAccountCleanup({ ...context, index, changes: this.changes });
    this.templateHooks = createSharingTemplateDocumentHooks(async (replication, hasLaterFields) => {
      const requested = replicationOf(replication);
      if (requested.fields) await context.cluster.requireFieldRuleSupport();
      await context.cluster.requireResolverSupport(requested);
      if (hasLaterFields) await context.cluster.requireSettingSupport('templateFields');
    });
    databases.onUpdate(({ name }) => {
      if (name === templatesDatabaseName) for (const watcher of this.#watchers) watcher();
    });
  }

  get knowsAll(): boolean {
    return this.#index.knowsAll;
  }

  templateNames(): Promise<readonly string[]> {
    return this.#templates.names();
  }

  templateOf(database: string): string | undefined {
    return this.#index.templateOf(database);
  }

  isSharedOrUnreadable(database: string): boolean {
    return this.#index.isSharedOrUnreadable(database);
  }

  titleOf(database: string): string | undefined {
    return this.#index.titleOf(database);
  }

  hasSharedForm(database: string): boolean {
    return splitSharedDatabaseName(database) !== undefined;
  }

  prefixMeantBy(database: string, creator: string): string | undefined {
    const template = database
      .split('-', 32)
      .map((_, at, words) => words.slice(0, at + 1).join('-'))
      .findLast(
        (name) =>
          isDatabaseTemplateName(name) && name !== perUserDatabaseTemplateName && this.#template(name) !== undefined,
      );
    return template && `${template}-${databaseCreatorNameHashOf(creator)}-`;
  }

  mayBeShared(database: string): boolean {
    if (this.templateOf(database) !== undefined) return true;
    const template = splitSharedDatabaseName(database)?.template;
    return template !== undefined && this.#template(template) !== undefined;
  }

  isMadeBy(database: string, { name }: SharingPrincipal): boolean {
    return name !== undefined && splitSharedDatabaseName(database)?.creatorHash === databaseCreatorNameHashOf(name);
  }

  databasesOf(person: UserNameAndRoles): readonly SharedDatabaseListEntry[] {
    const replaced = [...readDatabasesReplacedByRestore(this.#context.databases)].flatMap(([name, security]) => {
      const [template, right] = [splitSharedDatabaseName(name)?.template, grantedDatabaseRight(person, security)];
      const isBeingReplaced = template !== undefined && this.templateOf(name) === undefined;
      return isBeingReplaced && right !== 'none'
        ? [{ name, template, right, title: sharedDatabaseTitleOf(security) }]
        : [];
    });
    return [...this.#index.databasesOf(person), ...replaced].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  wasDeletedByAdmin(database: string, person: UserNameAndRoles, seenCommit: number): boolean | undefined {
    const { cluster, databases } = this.#context;
    const deletion = findDatabaseDeletion(databases, database, person);
    const isSinceList = deletion !== undefined && seenCommit <= deletion.commit;
    if (deletion?.keepsCopy && (isSinceList || this.templateOf(database) === undefined)) return true;
    // An older record may be about an earlier database of this name, unless its leader has led ever since.
    return databases.has(database) || isSinceList || deletion?.term === cluster.status().term ? false : undefined;
  }

  async presentRun(): Promise<string | undefined> {
    const { cluster, databases } = this.#context;
    const isNamed = cluster.status().members.length === 1 && databases.has(templatesDatabaseName);
    return isNamed ? this.#runs.present(databases.get(templatesDatabaseName)) : undefined;
  }

  isRunLost(run: string): boolean {
    return isNodeRunLost(this.#context.databases.get(templatesDatabaseName), run);
  }

  watch(person: SharingPrincipal, listener: () => void): () => void {
    const stop = this.#index.watch(person, listener);
    this.#watchers.add(listener);
    return () => {
      stop();
      this.#watchers.delete(listener);
    };
  }

  invitationsOf(database: Database): readonly SharingInvitation[] {
    return listOpenDbInvitations(database.security(), this.#context.clock.now());
  }

  /** The size of a shared database. Undefined for other databases, and when there is no size. */
  bytesMax(database: string): number | undefined {
    const name = this.templateOf(database);
    return name === undefined
      ? undefined
      : (this.#readableTemplate(name)?.bytesMax ?? databaseTemplateDefaults.bytesMax) || undefined;
  }

  /** The size that a template gives to the databases of users. 0: any size. Undefined: no template says. */
  userBytesMax(): number | undefined {
    return this.#readableTemplate(perUserDatabaseTemplateName)?.bytesMax;
  }

  /** The settings that a template gives to new databases of users. @throws TercetError while the template cannot be read */
  userReplication(): DatabaseTemplate['replication'] | undefined {
    return this.#templates.get(perUserDatabaseTemplateName)?.replication;
  }

  /** The function that a database has from its template. */
  inheritedBy(database: string): DatabaseTemplateValidationFunction {
    const template = this.#templateOfDatabase(database);
    if (template === undefined) return this.templateOf(database) === undefined ? undefined : 'missing';
    return template === 'unreadable' ? 'missing' : template.design;
  }

  indexDesignsOf(database: string): readonly IndexDesign[] | 'unreadable' | undefined {
    const template = this.#templateOfDatabase(database);
    return template === 'unreadable' ? template : template?.indexDesigns;
  }

  #templateOfDatabase(database: string): DatabaseTemplate | 'unreadable' | undefined {
    const name = this.templateOf(database);
    if (name === undefined && !this.#mayHaveUserTemplate(database)) return undefined;
    return this.#template(name ?? perUserDatabaseTemplateName);
  }

  /** A commit of `_users` must not read the settings, which it may be changing. */
  #mayHaveUserTemplate(database: string): boolean {
    const { databases, isOfUser } = this.#context;
    return databases.has(templatesDatabaseName) && !database.startsWith('_') && isOfUser(database);
  }

  #readableTemplate(name: string): DatabaseTemplate | undefined {
    const template = this.#template(name);
    return template === 'unreadable' ? undefined : template;
  }

  /** Does not throw, because other databases call this while they apply the log. */
  #template(name: string): DatabaseTemplate | 'unreadable' | undefined {
    try {
      return this.#templates.get(name);
    } catch (cause) {
      if (cause instanceof TercetError) return 'unreadable';
      throw cause;
    }
  }
}
