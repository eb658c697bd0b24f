/** Shared databases, as every node sees them: their templates, their people, and the rules that their templates give them. */

import { givenRight } from '../access/database-security.ts';
import type { Inherited } from '../database/admission/validation.ts';
import type { Database } from '../database/database.ts';
import { templatesDatabase } from '../database/databases.ts';
import { TercetError } from '../errors/errors.ts';
import type { DocumentHooks } from '../services/services.ts';
import type { Invitation, ListedDatabase, NameAndRoles, Person, SharingServices } from '../services/sharing.ts';
import { DeletedAccounts, type DeletedAccountsContext, deletionOf } from './deleted-accounts.ts';
import { LeaderChanges, type LeaderChangesContext } from './leader-changes.ts';
import { isTemplateName, makerOf, parseSharedName, userTemplate } from './names.ts';
import { replacementsIn } from './replacements.ts';
import { openInvitations } from './rights.ts';
import { SharedIndex } from './shared-index.ts';
import { type Template, Templates, templateDefaults, templateHooks } from './templates.ts';

export type SharingContext = Omit<
  LeaderChangesContext & DeletedAccountsContext,
  'changes' | 'index' | 'isDeleted' | 'templates'
> & {
  readonly isOfUser: (database: string) => boolean;
};

export class Sharing implements SharingServices {
  readonly changes: LeaderChanges;
  readonly deletedAccounts: DeletedAccounts;
  readonly templateHooks: DocumentHooks;
  readonly #context: SharingContext;
  readonly #index: SharedIndex;
  readonly #templates: Templates;
  readonly #watchers = new Set<() => void>();

  constructor(context: SharingContext) {
    const { databases, replicationOf } = context;
    const [index, templates] = [new SharedIndex(databases), new Templates(databases)];
    this.#context = context;
    this.#index = index;
    this.#templates = templates;
    const isDeleted = (person: string) => deletionOf(person, context) !== undefined;
    this.changes = new LeaderChanges({ ...context, index, isDeleted, templates });
    this.deletedAccounts = new DeletedAccounts({ ...context, index, changes: this.changes });
    this.templateHooks = templateHooks(replicationOf);
    databases.onUpdate(({ name }) => {
      if (name === templatesDatabase) for (const watcher of this.#watchers) watcher();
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

  hasSharedForm(database: string): boolean {
    return parseSharedName(database) !== undefined;
  }

  prefixMeantBy(database: string, maker: string): string | undefined {
    const template = database
      .split('-', 32)
      .map((_, at, words) => words.slice(0, at + 1).join('-'))
      .findLast((name) => isTemplateName(name) && name !== userTemplate && this.#template(name) !== undefined);
    return template && `${template}-${makerOf(maker)}-`;
  }

  mayBeShared(database: string): boolean {
    if (this.templateOf(database) !== undefined) return true;
    const template = parseSharedName(database)?.template;
    return template !== undefined && this.#template(template) !== undefined;
  }

  isMadeBy(database: string, { name }: Person): boolean {
    return name !== undefined && parseSharedName(database)?.maker === makerOf(name);
  }

  databasesOf(person: NameAndRoles): readonly ListedDatabase[] {
    const replaced = [...replacementsIn(this.#context.databases)].flatMap(([name, security]) => {
      const [template, right] = [parseSharedName(name)?.template, givenRight(person, security)];
      const isAway = template !== undefined && this.templateOf(name) === undefined;
      return isAway && right !== 'none' ? [{ name, template, right }] : [];
    });
    return [...this.#index.databasesOf(person), ...replaced].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  watch(person: Person, listener: () => void): () => void {
    const stop = this.#index.watch(person, listener);
    this.#watchers.add(listener);
    return () => {
      stop();
      this.#watchers.delete(listener);
    };
  }

  invitationsOf(database: Database): readonly Invitation[] {
    return openInvitations(database.security(), this.#context.clock.now());
  }

  /** The size of a shared database. Undefined for other databases, and when there is no size. */
  bytesMax(database: string): number | undefined {
    const name = this.templateOf(database);
    return name === undefined ? undefined : (this.#readable(name)?.bytesMax ?? templateDefaults.bytesMax) || undefined;
  }

  /** The size that a template gives to the databases of users. 0: any size. Undefined: no template says. */
  userBytesMax(): number | undefined {
    return this.#readable(userTemplate)?.bytesMax;
  }

  /** The function that a database has from its template. */
  inheritedBy(database: string): Inherited {
    const name = this.templateOf(database);
    if (name === undefined && !this.#mayHaveUserTemplate(database)) return undefined;
    const template = this.#template(name ?? userTemplate);
    if (template === undefined) return name === undefined ? undefined : 'missing';
    return template === 'unreadable' ? 'missing' : template.design;
  }

  /** A commit of `_users` must not read the settings, which it may be changing. */
  #mayHaveUserTemplate(database: string): boolean {
    const { databases, isOfUser } = this.#context;
    return databases.has(templatesDatabase) && !database.startsWith('_') && isOfUser(database);
  }

  #readable(name: string): Template | undefined {
    const template = this.#template(name);
    return template === 'unreadable' ? undefined : template;
  }

  /** Does not throw, because other databases ask while they apply the log. */
  #template(name: string): Template | 'unreadable' | undefined {
    try {
      return this.#templates.get(name);
    } catch (cause) {
      if (cause instanceof TercetError) return 'unreadable';
      throw cause;
    }
  }
}
