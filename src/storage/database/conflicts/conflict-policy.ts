/**
 * Decides whether, where and by which rule a replica resolves document conflicts, under every replication strategy.
 * `Database` asks here for each write batch. Both resolvers follow the decision: the one within the write that makes
 * the conflict (in-batch-resolution.ts), and the one in the background (background-resolver.ts). Their budgets then
 * decide whether a merge is made in place or in a thread.
 */

import type { ReplicationStrategyName } from '../../../core/config/strategies.ts';
import type { ConflictResolverName } from '../../../core/document/merge/conflict-resolution.ts';
import { wasMadeUnderFieldRules } from '../../../core/document/merge/field-rule-flags.ts';
import type { FieldRules } from '../../../core/document/merge/field-rules.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { Database } from '../database.ts';
import type { ValidationFunctions } from '../model.ts';
import type { DocumentHead } from '../storage/records.ts';

export interface ConflictResolutionPolicy {
  readonly rule: ConflictResolverName;
  /**
   * The writes that resolve a conflict in their own batch, if the batch can afford it. With `all`, the background gets only the
   * documents that a batch has put off. Otherwise it looks at every document that comes on a list of conflicts.
   */
  readonly inWrite: 'all' | 'arrivals' | 'none';
  /**
   * True: one revision has all sides as its parents. False: sides are resolved some at a time, and a side that adds nothing gets a
   * tombstone. The ids of the revisions depend on this, so all releases must agree on it.
   */
  readonly joinsAllSides: boolean;
  /** Whether old merged branches are forgotten; see document/graph/old-branches.ts. */
  readonly forgetsBranches: boolean;
  /** The database has no resolver, so the conflicts of documents without a shared text stay. */
  readonly isOnlyForSharedTexts?: boolean;
  /** The setting `fields`. Other rules make another policy, so that the stored conflicts are tried again. */
  readonly fieldRules?: FieldRules;
  /** The validation functions that each merge has to pass. Other functions make another policy, too. */
  readonly functions?: ValidationFunctions;
}

const policiesOfLeaders: readonly ConflictResolutionPolicy[] = [
  { rule: 'last-write-wins', inWrite: 'none', joinsAllSides: false, forgetsBranches: true },
  { rule: 'merge', inWrite: 'arrivals', joinsAllSides: false, forgetsBranches: true },
  // Texts take too long for a write.
  { rule: 'text', inWrite: 'none', joinsAllSides: false, forgetsBranches: true },
];

/** Conflicts stay under a rule that has no row. */
const policies: Readonly<Record<ReplicationStrategyName, readonly ConflictResolutionPolicy[]>> = {
  'single-leader': policiesOfLeaders.map((row) => ({ ...row, forgetsBranches: false })),
  'multi-leader': policiesOfLeaders,
  leaderless: [
    { rule: 'last-write-wins', inWrite: 'all', joinsAllSides: true, forgetsBranches: true },
    { rule: 'merge', inWrite: 'all', joinsAllSides: true, forgetsBranches: true },
  ],
};

export class ConflictPolicyChooser {
  readonly #context: ServerDatabaseContext;
  readonly #database: Database;
  readonly #isSingleLeader: boolean;
  readonly #policies: readonly ConflictResolutionPolicy[];
  readonly #forSharedTexts: ConflictResolutionPolicy;
  #withFieldRules: ConflictResolutionPolicy | undefined;
  /** A merge that was refused before the node knew its users is tried again, too. */
  #validated: { readonly madeOf: readonly unknown[]; readonly policy: ConflictResolutionPolicy } | undefined;

  constructor(context: ServerDatabaseContext, database: Database) {
    this.#context = context;
    this.#database = database;
    this.#isSingleLeader = context.isLogged === true && context.isOfRegion !== true;
    const ofLeaders = this.#isSingleLeader ? policies['single-leader'] : policies['multi-leader'];
    this.#policies = context.leaderless ? policies.leaderless : ofLeaders;
    const merge = this.#policies.find(({ rule }) => rule === 'merge')!;
    this.#forSharedTexts = { ...merge, inWrite: 'none', forgetsBranches: false, isOnlyForSharedTexts: true };
  }

  /** The policy that the settings name, also while it is not in force. */
  get chosen(): ConflictResolutionPolicy | undefined {
    const named = this.#database.resolver();
    const isNamed = ({ rule }: ConflictResolutionPolicy) => rule === named;
    const fieldRules = this.#database.fieldRules();
    if (fieldRules === undefined) return this.#policies.find(isNamed);
    if (this.#withFieldRules?.fieldRules !== fieldRules || !isNamed(this.#withFieldRules)) {
      const row = this.#policies.find(isNamed);
      this.#withFieldRules = row && { ...row, fieldRules };
    }
    return this.#withFieldRules;
  }

  /**
   * The chosen policy, or else that for shared texts. A device's edit of a shared text brings field versions, so a database
   * without any is spared the search of its conflicts.
   */
  get wanted(): ConflictResolutionPolicy | undefined {
    return this.chosen ?? (this.#database.keepsFieldVersions ? this.#forSharedTexts : undefined);
  }

  /**
   * Whether a side was made under `fields`, of which this replica has not heard yet. Revisions may overtake the cluster's log,
   * and the former rule would make one vote of two. Rules that were removed are `null`.
   */
  lacksFieldRulesOf({ graph }: DocumentHead): boolean {
    const isUnheard = this.#database.applySettings().fields === undefined;
    return isUnheard && graph.leaves.some(({ deleted, revision }) => !deleted && wasMadeUnderFieldRules(revision));
  }

  /** Whether one node decides on all writes, so that no two nodes make the same edit. */
  get isSingleLeader(): boolean {
    return this.#isSingleLeader;
  }

  get hasOlderPeer(): boolean {
    return this.#context.hasOlderPeer?.() === true;
  }

  /** Stamps make the entries of a single-leader database's log longer, and only its rule needs them. */
  get needsStamps(): boolean {
    return !this.#isSingleLeader || this.chosen !== undefined;
  }

  /**
   * The policy that applies now. Undefined: conflicts stay.
   *
   * A merge makes a content that no side had: `{a:1, b:0}` and `{a:0, b:1}` may each pass a validation function that forbids
   * `{a:1, b:1}`. With `fields`, the background asks the functions (admission/merge-validation.ts). Without, the conflict is left to
   * devices. It also stays where the functions are not known: a replica that bootstraps may still lack one. Last-write-wins only
   * chooses a side, and that side has passed.
   * @param areFunctionsKnown false while a design document is on its way to the disk
   */
  inForce(areFunctionsKnown = true): ConflictResolutionPolicy | undefined {
    const chosen = this.wanted;
    if (chosen === undefined || chosen.rule === 'last-write-wins') return chosen;
    const { isBootstrapping, name } = this.#context;
    if (!areFunctionsKnown || isBootstrapping?.(name)) return undefined;
    const { functions, isTemplateMissing } = this.#database.admission.validator;
    if (functions === undefined) return chosen;
    if (chosen.fieldRules === undefined || isTemplateMissing) return undefined;
    const madeOf = [chosen, functions, this.#context.userFinder?.()];
    // Functions run in a thread, for which no batch can wait.
    if (!this.#validated?.madeOf.every((each, at) => each === madeOf[at]))
      this.#validated = { madeOf, policy: { ...chosen, inWrite: 'none', functions } };
    return this.#validated.policy;
  }
}
