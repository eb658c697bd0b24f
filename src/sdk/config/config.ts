/**
 * The entry `tercet/config`: the types of an app's `tercet.config.ts`, which `tercet push` applies to a cluster. The app's pages
 * import that file too, so this entry runs everywhere, and the checks of its values are in src/tools/push/.
 */

import type { Access, Doc, Settings } from '../client/types/client-types.ts';
import type { FieldRulesOf, IndexedPath } from './field-rule-types.ts';

export type { Doc };

/** The person who writes. */
export interface Writer {
  /** Null for somebody who is not signed in. */
  readonly name: string | null;
  /** A server admin has `_admin`. */
  readonly roles: readonly string[];
}

/** A view, which nodes serve at `/{db}/_design/tercet/_view/{name}`. */
export interface View<Body> {
  /** Calls `emit` for each row that the document should have. */
  map(document: Doc<Body>, emit: (key: unknown, value?: unknown) => void): void;
  /** A built-in function, which is fast, or one that shrinks its input. */
  readonly reduce?:
    | '_count'
    | '_sum'
    | '_stats'
    | `_${string}`
    | ((keys: unknown, values: never[], isRereduce: boolean) => unknown);
}

/** Nodes run `validate`, `views` and with them `upgrade`. So these functions can use only their arguments and the globals of the language. */
interface Contents<Body> {
  /** How each field merges, such as `{ votes: 'counter', '*': 'latest' }`. Concurrent values of any other field stay as a conflict. */
  readonly fields?: FieldRulesOf<Body>;
  /** The fields of each index, for queries at a node. Devices make their own. */
  readonly indexes?: readonly (readonly IndexedPath<Body>[])[];
  readonly views?: Readonly<Record<string, View<Body>>>;
  /** Refuses a write by returning the reason. A deletion has no `document`, and a new document has no `old`. */
  // biome-ignore lint/suspicious/noConfusingVoidType: a function that accepts a write needs no `return`
  validate?(document: Doc<Body> | undefined, old: Doc<Body> | undefined, user: Writer): string | undefined | void;
  /** Brings a document of an older shape into today's, for `validate`, `views`, and the devices and clients that have the `app`. */
  upgrade?(document: Doc<Body>): Doc<Body>;
  /** The quota of each database. 0 means none. Default: 50 MB, and none for a fixed database. */
  readonly bytesMax?: number;
  /** For a template: how many databases one person may create. Default 20. */
  readonly databasesMax?: number;
  /** For a template: the roles that may create databases. Default: everybody who is signed in. */
  readonly creators?: readonly string[];
  /** For a fixed database: who may use it. Default: its rights stay as they are, and only server admins may use a new one. */
  readonly access?: Access;
}

type WithoutFields<Each> = Each extends unknown ? Omit<Each, 'fields'> : never;

/** A template or a database. By default it is single-leader, a majority has each acknowledged write, and edits merge by field. */
export type Definition<Body> = Contents<Body> & WithoutFields<Settings>;

// biome-ignore lint/suspicious/noExplicitAny: each definition has documents of its own type
type AnyDefinition = Definition<any>;
type Definitions = Readonly<Record<string, AnyDefinition>>;

/** A setting of the cluster that the file leaves out stays as it is, except for `versionMin`. */
export interface App<Templates extends Definitions = Definitions, Databases extends Definitions = Definitions> {
  /** Up to 32 of a-z, 0-9, _ and -, with a letter first. */
  readonly name: string;
  /** A whole number, which you raise when the shape of the documents changes. Default 1. */
  readonly version?: number;
  /** Retires the versions below this one. Their devices keep their edits, and stop syncing. Default 1. */
  readonly versionMin?: number;
  /** Whether anybody may create an account. */
  readonly signUp?: boolean;
  /** How many days a user stays signed in without opening the app, up to 366. By default the nodes give one day. */
  readonly loginDays?: number;
  /** The origins of the pages that may call the nodes, such as `https://app.example`. */
  readonly origins?: readonly string[];
  /** The kinds of databases that people create and share. */
  readonly templates?: Templates;
  /** The databases with a fixed name. */
  readonly databases?: Databases;
  /** Gives each user a private database. */
  readonly perUser?: AnyDefinition;
  /** The nodes' `--per-user-prefix`, by which devices and clients know these databases. Default `userdb-`. A push only checks it. */
  readonly perUserPrefix?: string;
}

/**
 * Declares a template or a database whose documents have the type `Body`.
 * @example define<Item>({ fields: { count: 'counter', '*': 'latest' }, indexes: [['due']] })
 */
export function define<Body extends object = Record<string, unknown>>(
  definition: Definition<Body> = {},
): Definition<Body> {
  return definition;
}

/**
 * Declares an app. Export the result as the default of `tercet.config.ts`.
 * @example export default defineApp({ name: 'shopping', signUp: true, templates: { list: define<Item>() } });
 */
export function defineApp<Templates extends Definitions, Databases extends Definitions>(
  app: App<Templates, Databases>,
): App & { readonly version: number; readonly templates: Templates; readonly databases: Databases } {
  const { databases = {} as Databases, templates = {} as Templates, version = 1 } = app;
  return { ...app, version, templates, databases };
}
