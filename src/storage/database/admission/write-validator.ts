/**
 * Checks that every client write passes the `validate_doc_update` functions of the database's design documents.
 * write-admission.ts calls it before it hands a write to the write path.
 *
 *     write ──► current functions check it ──► its batch: are these functions still current? ──► written
 *                  ▲                                                      │ no
 *                  └──────────────────────────────────────────────────────┘
 *
 * Functions run in a thread of their own. They take time, and other writes go on meanwhile, because nothing is locked.
 * So a write carries the functions that passed it to the place where it becomes a revision: the batch of a replica that
 * takes writes, or the check of a leader.
 *
 * 1. A client's write becomes a revision only when all functions in force at that moment have passed it. A function is
 *    in force once its design document is committed on this node. A leader lets writes wait while a design document is
 *    being committed. So after a node has acknowledged a design document, the node validates every later write by it.
 * 2. Functions validate the step from one revision to the next. An edit names the revision that it replaces, and is a
 *    conflict when another edit came first. So no edit replaces a state that its functions did not see.
 * 3. A revision is validated once, where it enters the system. The log, other replicas and recovery bring it without an
 *    author, and it is not validated again. A merge passes by the rules of merge-validation.ts.
 *
 * Replicas of multi-leader and leaderless databases validate by the design documents that they know. A design document
 * that was written on another node a moment ago may be missing.
 */

import { type DocumentRenderOptions, renderDocument } from '../../../core/document/document.ts';
import { failure, TercetError, toUnknownOutcomeError } from '../../../core/errors/errors.ts';
import { BoundedMap } from '../../../core/runtime/bounded-map.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { Database } from '../database.ts';
import type {
  DesignDocumentText,
  DocumentRevision,
  EditOutcome,
  ValidatableWrite,
  ValidationFunctions,
  WriteUserContext,
} from '../model.ts';
import { readAllDocuments } from '../reading/all-documents.ts';
import { type DatabaseScanContext, readDocument } from '../reading/reads.ts';
import { asBuffer } from '../storage/records.ts';
import { isRetryAfterValidation } from '../writing/validation-pending.ts';
import { isDesignDocId, type WriteBatch } from '../writing/write-batch.ts';
import { writeBatchCostMax } from '../writing/write-batch-cost.ts';
import type { RefusedWrite } from './refusal-log.ts';
import type { WriteValidationInput } from './validation-input.ts';

const writesPerCallMax = 200;
const textLengthPerCallMax = 1_000_000;
const recentAuthorsMax = 64;
const recentDesignsMax = 16;
const recentDesigns: DesignDocumentText[] = [];

export const designFunctionDocRenderOptions: DocumentRenderOptions = { revisionsMax: 20 };

/**
 * Asks functions about writes. Each text is a JSON array of a function's arguments. The answers are in the order of the
 * texts: the error for a refused write, undefined for one that passed.
 */
export type ValidationFunctionRunner = (
  functions: ValidationFunctions,
  texts: readonly string[],
  database: string,
  /** The author of the first write. */
  author?: WriteUserContext,
) => Promise<readonly (TercetError | undefined)[]>;

/** Shorter lists of writes reach their batch without a pause, and so in the order in which they came. */
const sortedAtOnce = 4_096;

/** The function that a database has from its template. `missing`: there may be one, and this node cannot read it. */
export type DatabaseTemplateValidationFunction = DesignDocumentText | 'missing' | undefined;

interface AnyWrite extends ValidatableWrite {
  readonly id: string;
}

export interface ValidatedWritePath<Write> {
  readonly buildInput: (batch: WriteBatch, write: Write) => WriteValidationInput | undefined;
  readonly write: (writes: readonly Write[]) => Promise<EditOutcome[]>;
  /** See DatabaseWritePath.whenCommitted. */
  readonly whenCommitted: (ids: readonly string[]) => Promise<void> | undefined;
  readonly review?: WriteReview<Write> | undefined;
}

/** Gives the write as the functions shall see it, or its refusal. It is asked again when other functions have come into force. */
export type WriteReview<Write> = (write: Write, functions: ValidationFunctions) => Promise<Write | TercetError>;

export interface WriteWithIndex<Write> {
  readonly write: Write;
  readonly index: number;
}

type Refuse<Write> = (refused: WriteWithIndex<Write>, error: TercetError) => void;

export class WriteValidator {
  readonly #context: ServerDatabaseContext;
  readonly #database: Database;
  readonly #designs = new Map<string, DesignDocumentText>();
  #functions: ValidationFunctions | undefined;
  #inherited: DatabaseTemplateValidationFunction;
  /** Only the token of a request tells the roles that an identity provider gives a person. */
  #recentAuthors: BoundedMap<string, WriteUserContext> | undefined;

  constructor(context: ServerDatabaseContext, database: Database, designs: readonly DesignDocumentText[]) {
    this.#context = context;
    this.#database = database;
    for (const design of designs) this.#designs.set(design.id, design);
    this.#rebuildFunctions();
  }

  /** The functions in force: that of the template first, then in the order of their design documents. Undefined when there are none. */
  get functions(): ValidationFunctions | undefined {
    const inherited = this.#context.inherited?.(this.#context.name);
    if (inherited !== this.#inherited) {
      this.#inherited = inherited;
      this.#rebuildFunctions();
    }
    return this.#functions;
  }

  /** Whether the database may have a function from its template, which this node cannot read. */
  get isTemplateMissing(): boolean {
    return this.functions !== undefined && this.#inherited === 'missing';
  }

  /** The design documents of the database itself that have a function. */
  get designIds(): readonly string[] {
    return [...this.#designs.keys()];
  }

  designsChanged(ids: readonly string[]): void {
    if (ids.length === 0) return;
    for (const id of ids) {
      const design = designNow(this.#context, id);
      if (design === undefined) this.#designs.delete(id);
      else this.#designs.set(id, design);
    }
    this.#rebuildFunctions();
  }

  #rebuildFunctions(): void {
    const designs = [...this.#designs.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
    if (typeof this.#inherited === 'object') designs.unshift(this.#inherited);
    // An empty list makes every write come to `#runFunctions`.
    this.#functions = designs.length === 0 && this.#inherited !== 'missing' ? undefined : designs;
  }

  /** Returns outcomes in the order of the writes. */
  async write<Write extends AnyWrite>(
    writes: Iterable<Write>,
    path: ValidatedWritePath<Write>,
  ): Promise<EditOutcome[]> {
    // As in CouchDB, the functions that were in force when the request came validate its documents. Design documents in the
    // same request do not count yet, so they are written last.
    const designs: WriteWithIndex<Write>[] = [];
    const others: WriteWithIndex<Write>[] = [];
    let count = 0;
    for (const write of writes) {
      const indexed = { write, index: count++ };
      (isOfDesign(indexed) ? designs : others).push(indexed);
      if (count % sortedAtOnce === 0) await yieldIfTimeSliceOver(`database:${this.#context.name}`);
    }
    const outcomes: EditOutcome[] = new Array(count);
    const refuse: Refuse<Write> = ({ index, write }, error) => {
      outcomes[index] = { kind: 'failed', id: write.id, error };
      this.recordRefusal(write, error);
    };
    let isBegun = false;
    // No function validates copies from other nodes. Their functions come first, or this replica would merge what those keep apart.
    const areCopies = designs.length > 0 && others.every(({ write }) => write.author === undefined);
    try {
      for (let left of areCopies ? [designs, others] : [others, designs]) {
        // One round is enough, unless a design document changes in between.
        for (let isAgain = false; left.length > 0; isAgain = true) {
          // Only functions need to know what a write replaces, so without them it does not wait for earlier writes.
          if (isAgain || this.functions !== undefined) await path.whenCommitted(left.map(({ write }) => write.id));
          const { functions } = this;
          const reviewed = functions && path.review ? await this.#review(left, functions, path.review, refuse) : left;
          const validated = await this.#validate(reviewed, functions, path.buildInput, refuse);
          const written = validated.length === 0 ? [] : await path.write(validated.map(({ write }) => write));
          isBegun ||= written.some(({ kind }) => kind === 'written');
          for (const [at, { index }] of validated.entries()) outcomes[index] = written[at]!;
          left = toRepeat(left, outcomes);
        }
      }
    } catch (cause) {
      throw isBegun ? toUnknownOutcomeError(cause) : cause;
    }
    return outcomes;
  }

  /** Call this for a refusal that a client gets, and not for the answer to a question. */
  recordRefusal(write: RefusedWrite, error: TercetError): void {
    this.#context.refusals?.record(this.#context.name, 'validation', write, error);
  }

  /** Returns all writes in their order, those that pass with the functions that passed them, and the first refusal. */
  async validateAll<Write extends AnyWrite>(
    writes: readonly Write[],
    buildInput: ValidatedWritePath<Write>['buildInput'],
  ): Promise<{
    readonly validated: readonly Write[];
    readonly refusal: { readonly id: string; readonly error: TercetError } | undefined;
  }> {
    let refusal: { readonly id: string; readonly error: TercetError } | undefined;
    const refuse: Refuse<Write> = ({ write }, error) => {
      refusal ??= { id: write.id, error };
    };
    const validated = [...writes];
    const indexed = writes.map((write, index) => ({ write, index }));
    for (const { index, write } of await this.#validate(indexed, this.functions, buildInput, refuse))
      validated[index] = write;
    return { validated, refusal };
  }

  /**
   * The refusal of a write that is not made; see merge-validation.ts.
   * @param sender the user whose request has to wait for the answer
   */
  async ask(
    functions: ValidationFunctions,
    input: WriteValidationInput,
    author: WriteUserContext,
    sender: WriteUserContext | undefined,
  ): Promise<TercetError | undefined> {
    const [refusal] = await this.#runFunctions(functions, [this.#argumentsOf(input, author)], sender);
    return refusal;
  }

  /** The user with his present roles. One without an account has those of his last write at this node, or none. */
  userNamed(name: string): WriteUserContext {
    const { isAdmin = false, roles = [] } =
      this.#context.userFinder?.()?.(name) ?? this.#recentAuthors?.get(name) ?? {};
    return { name, roles, isAdmin };
  }

  #rememberRoles(author: WriteUserContext | undefined): void {
    if (author?.name === undefined || this.#database.fieldRules() === undefined) return;
    this.#recentAuthors ??= new BoundedMap(recentAuthorsMax);
    this.#recentAuthors.set(author.name, author);
  }

  async #review<Write>(
    writes: readonly WriteWithIndex<Write>[],
    functions: ValidationFunctions,
    review: WriteReview<Write>,
    refuse: Refuse<Write>,
  ): Promise<WriteWithIndex<Write>[]> {
    const passed: WriteWithIndex<Write>[] = [];
    for (const one of writes) {
      const write = await review(one.write, functions);
      if (write instanceof TercetError) refuse(one, write);
      else passed.push({ ...one, write });
      await yieldIfTimeSliceOver(`database:${this.#context.name}`);
    }
    return passed;
  }

  /** Returns the writes that pass, with the functions that passed them. */
  async #validate<Write extends AnyWrite>(
    writes: readonly WriteWithIndex<Write>[],
    functions: ValidationFunctions | undefined,
    buildInput: ValidatedWritePath<Write>['buildInput'],
    refuse: Refuse<Write>,
  ): Promise<WriteWithIndex<Write>[]> {
    if (functions === undefined) return [...writes];
    this.#rememberRoles(writes[0]?.write.author);
    const passed: WriteWithIndex<Write>[] = [];
    let next = 0;
    while (next < writes.length) {
      const texts: string[] = [];
      const submitted: WriteWithIndex<Write>[] = [];
      let length = 0;
      this.#database.preview((batch) => {
        const hasCapacity = () =>
          texts.length < writesPerCallMax && length < textLengthPerCallMax && batch.cost < writeBatchCostMax;
        for (; next < writes.length && hasCapacity(); next++) {
          const one = writes[next]!;
          const { author } = one.write;
          const isExempt = author === undefined || isOfDesign(one) || one.write.passed === functions;
          const input = isExempt ? undefined : buildInput(batch, one.write);
          if (author === undefined || input === undefined) {
            // If no function has passed this write and it is written after all, it is validated then.
            passed.push(one);
            continue;
          }
          const text = this.#argumentsOf(input, author);
          length += text.length;
          texts.push(text);
          submitted.push(one);
        }
      });
      const refusals = texts.length === 0 ? [] : await this.#runFunctions(functions, texts, submitted[0]!.write.author);
      if (next < writes.length) await yieldIfTimeSliceOver(`database:${this.#context.name}`);
      for (const [at, one] of submitted.entries()) {
        const error = refusals[at];
        if (error === undefined) passed.push({ ...one, write: { ...one.write, passed: functions } });
        else refuse(one, error);
      }
    }
    // A revision may keep an attachment that an earlier one of the same request brings.
    return passed.sort((a, b) => a.index - b.index);
  }

  #runFunctions(
    functions: ValidationFunctions,
    texts: readonly string[],
    author: WriteUserContext | undefined,
  ): Promise<readonly (TercetError | undefined)[]> {
    // A restore brings the documents before the template.
    if (this.#inherited === 'missing' && author?.isAdmin !== true) throw missingTemplateError();
    if (functions.length === 0) return Promise.resolve([]);
    const lost = functions.find(({ text }) => text === undefined);
    if (lost !== undefined) throw damagedDesignError(lost.id);
    const { runValidation } = this.#context;
    if (runValidation === undefined) throw failure('not_implemented', 'Functions of design documents do not run here.');
    return runValidation(functions, texts, this.#context.name, author);
  }

  #argumentsOf({ document, former }: WriteValidationInput, author: WriteUserContext): string {
    const proposed = asBuffer(renderDocument(document)).toString();
    const replaced =
      former === undefined ? 'null' : asBuffer(renderDocument(former, designFunctionDocRenderOptions)).toString();
    return `[${proposed},${replaced},${JSON.stringify(toCouchUserContext(this.#context.name, author))},${JSON.stringify(this.#database.security())}]`;
  }
}

/**
 * The writes whose validation is pending, and the later writes of their documents that lack an attachment: a pending
 * write may bring it.
 */
function toRepeat<Write extends AnyWrite>(
  writes: readonly WriteWithIndex<Write>[],
  outcomes: readonly EditOutcome[],
): WriteWithIndex<Write>[] {
  const waiting = new Set<string>();
  return writes.filter(({ index, write: { id } }) => {
    const outcome = outcomes[index]!;
    if (!isRetryAfterValidation(outcome))
      return waiting.has(id) && outcome.kind === 'failed' && outcome.error.code === 'missing_stub';
    waiting.add(id);
    return true;
  });
}

export function toCouchUserContext(database: string, author: WriteUserContext): object {
  return { db: database, name: author.name ?? null, roles: effectiveRolesOf(author) };
}

/** Every admin has the role `_admin`, as in CouchDB. */
export function effectiveRolesOf({ isAdmin, roles }: WriteUserContext): readonly string[] {
  return isAdmin && !roles.includes('_admin') ? ['_admin', ...roles] : roles;
}

function isOfDesign({ write }: WriteWithIndex<AnyWrite>): boolean {
  return isDesignDocId(write.id);
}

function missingTemplateError(): TercetError {
  const reason =
    'The template of this database is missing, so nothing can judge the write. An admin has to write the template.';
  return failure('service_unavailable', reason, { retryAfterSeconds: 1 });
}

function damagedDesignError(id: string): TercetError {
  return failure(
    'damaged_data',
    `The disk damaged the design document ${JSON.stringify(id)}, which may have a function that decides on writes.`,
  );
}

/** Reads the design documents that may decide on writes: those with a function for it, and those that the disk lost. */
export async function readValidationDesignDocs(context: DatabaseScanContext): Promise<readonly DesignDocumentText[]> {
  const designs: DesignDocumentText[] = [];
  const query = { startKey: '_design/', endKey: '_design0', inclusiveEnd: false };
  for await (const rows of readAllDocuments(context, { ...query, includeDocuments: true, showsLost: true })) {
    for (const { document, id } of rows) {
      const design = designOf(context, id, document);
      if (design !== undefined) designs.push(design);
    }
  }
  return designs;
}

function designNow(context: DatabaseScanContext, id: string): DesignDocumentText | undefined {
  const outcome = readUnlessDamaged(() => readDocument(context, id, {}));
  if (outcome === undefined) return designOf(context, id, undefined);
  return outcome.kind === 'found' ? designOf(context, id, outcome.document) : undefined;
}

function designOf(
  { digest }: DatabaseScanContext,
  id: string,
  document: DocumentRevision | undefined,
): DesignDocumentText | undefined {
  if (document === undefined) return { id, digest: '', text: undefined };
  const bytes = Buffer.from(renderDocument(document));
  // Most design documents have no such function, and searching the text is faster than parsing it.
  if (!bytes.includes('"validate_doc_update"')) return undefined;
  const text = bytes.toString();
  const { validate_doc_update: source } = JSON.parse(text) as { readonly validate_doc_update?: unknown };
  return source === undefined ? undefined : shared({ id, digest: digest(bytes), text });
}

/** An app puts the same design document into the database of each person. These databases share its text in memory. */
function shared(design: DesignDocumentText): DesignDocumentText {
  const known = recentDesigns.find(({ digest, text }) => digest === design.digest && text === design.text);
  if (known === undefined && recentDesigns.push(design) > recentDesignsMax) recentDesigns.shift();
  return known ?? design;
}
