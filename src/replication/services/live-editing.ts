/** The interfaces by which the HTTP server hands WebSockets to collaborative text editing (src/server/collaborate). */

import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import type { TercetError } from '../../core/errors/errors.ts';
import type { Tenant } from '../../core/runtime/time-slices.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Principal } from './node-services.ts';

/** A connection on which a client wants to edit a document together with others. */
export interface IncomingLiveEditorConnection {
  readonly request: IncomingMessage;
  /** Gives the connection away, with the bytes that came behind the request. */
  readonly takeOver: () => { readonly socket: Duplex; readonly head: Buffer };
  /** Pays for the editor's time and memory. */
  readonly tenant: Tenant;
  /** Names the user as he is now. */
  readonly principal: () => Principal;
  /** Counts in the metrics that the limit of this name has closed the editor. */
  readonly countRefusal: (limit: string) => void;
  /** Notifies the editor when its rights change or end. */
  readonly holdRights: (editor: AccessChangeListener) => void;
}

/** A connection or feed that stays open after its rights were checked. */
export interface AccessChangeListener {
  /** The user's account or the `_security` may have changed. `loss`: he has lost a right, but may still use the database. */
  changed(principal: Principal, loss: TercetError | undefined): void;
  ended(cause: TercetError): void;
}

/** Tokens for editors that can send no other credentials. `path` has the segments of the address that a token opens. */
export interface LiveEditorTokenService {
  /** The token is empty for a user without a name, who needs none. */
  issue(user: Principal, path: readonly string[]): { readonly token: string; readonly lifeSeconds: number };
  /** Undefined for a text of another form, which may be meant for a proxy. @throws TercetError `unauthorized` */
  check(token: string, path: readonly string[]): Principal | undefined;
}

/** The number of documents that are open for live editing on this node, and of the editors that are connected to it. */
export interface LiveEditingMetrics {
  readonly liveDocuments: number;
  /** The number of documents that could not be stored at the last attempt. */
  readonly failing: number;
  readonly editors: number;
}

export interface LiveEditingService {
  metrics(): LiveEditingMetrics;
  /**
   * Opens the document, and then takes the connection over.
   * @throws TercetError when that is not possible. The caller then still has the connection, and answers.
   */
  join(database: Database, id: string, editor: IncomingLiveEditorConnection): Promise<void>;
}
