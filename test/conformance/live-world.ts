/** A node with live editing and the database `pages`, and editors for it. */

import { randomUUID } from 'node:crypto';
import { expect } from 'vitest';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { PeerInbox } from '../../src/replication/peers/inbox.ts';
import { PeerRequestError } from '../../src/replication/peers/peer-link.ts';
import {
  LiveDocumentRegistry,
  type LiveDocumentRegistryContext,
} from '../../src/server/collaborate/live-document-registry.ts';
import type { Databases } from '../../src/storage/database/databases.ts';
import type { DatabaseReplicationConfig } from '../../src/storage/database/model.ts';
import { type LiveEditor, type LiveEditorOptions, openEditor } from '../end-to-end/live-editors.ts';
import { startTestApp, type TestApp, type TestAppOptions } from './http-app.ts';

/** Times that a test can wait for. */
const quick = { pauseMs: 20, waitMsMax: 100, lingerMs: 50, joinMsMax: 100 };

const editors: LiveEditor[] = [];
const closers: (() => Promise<void>)[] = [];
const defects: unknown[] = [];
export const warnings: string[] = [];

/** Ends everything that a test has opened. */
export async function closeAll(): Promise<void> {
  for (const editor of editors.splice(0)) editor.close();
  for (const close of closers.splice(0).reverse()) await close();
  expect(defects.splice(0)).toEqual([]);
  warnings.length = 0;
}

export function openLiveDocuments(
  databases: Databases,
  changes: Partial<LiveDocumentRegistryContext> = {},
): LiveDocumentRegistry {
  const liveDocuments = new LiveDocumentRegistry({
    inbox: new PeerInbox('n1'),
    node: 'n1',
    clusterUuid: 'cluster',
    mayStampEditors: () => true,
    databases,
    clock: systemClock,
    log: { info: () => {}, warn: (_fields, message) => warnings.push(message), error: () => {} },
    documentBytesMax: 1_000_000,
    memoryOfUserBytesMax: 128_000_000,
    peers: () => [],
    leader: () => undefined,
    isLeaving: () => false,
    request: () => Promise.reject(new PeerRequestError('link_down', 'not_delivered', 'no peers')),
    onDefect: (error) => defects.push(error),
    ...changes,
    limits: { ...quick, ...changes.limits },
  });
  closers.push(() => liveDocuments.close());
  return liveDocuments;
}

export interface World {
  readonly app: TestApp;
  readonly liveDocuments: LiveDocumentRegistry;
  edit(id: string, options?: LiveEditorOptions): LiveEditor;
  stored(id: string): Promise<{ readonly status: number; readonly text: unknown; readonly _rev: string }>;
}

/** All worlds have replicas of one database by default, so an editor can move between them. */
export const replicaOfPages = { strategy: 'multi-leader', reference: 1, identity: 'pages' } as const;

export async function open(
  changes: Partial<LiveDocumentRegistryContext> = {},
  options: TestAppOptions = {},
  replication: DatabaseReplicationConfig = replicaOfPages,
): Promise<World> {
  let liveDocuments: LiveDocumentRegistry | undefined;
  const app = await startTestApp({
    ...options,
    collaboration: (databases) => {
      liveDocuments = openLiveDocuments(databases, changes);
      return liveDocuments;
    },
  });
  closers.unshift(async () => {
    await app.close();
    defects.push(...app.defects);
  });
  await app.databases.create('pages', { incarnation: randomUUID(), replication });
  return {
    app,
    liveDocuments: liveDocuments!,
    edit(id, editorOptions) {
      const editor = openEditor(app.url, 'pages', id, editorOptions);
      editors.push(editor);
      return editor;
    },
    async stored(id) {
      const { json, status } = await app.request('GET', `/pages/${id}`);
      return { status, ...json };
    },
  };
}

/** Two nodes whose pages are linked. Their databases are not. */
export async function openTwo(
  changes: Partial<LiveDocumentRegistryContext>,
  isLinked = () => true,
  replications: readonly DatabaseReplicationConfig[] = [],
): Promise<readonly [World, World]> {
  const inboxes = [new PeerInbox('n0'), new PeerInbox('n1')];
  const node = (at: number) =>
    open(
      {
        inbox: inboxes[at]!,
        node: `n${at}`,
        peers: () => [`n${1 - at}`],
        ...changes,
        request: async (_peer, kind, bytes) => {
          if (!isLinked()) throw new PeerRequestError('link_down', 'not_delivered', 'cut off');
          return inboxes[1 - at]!.onRequest(`n${at}`, kind, bytes, false);
        },
      },
      {},
      replications[at],
    );
  return [await node(0), await node(1)];
}
