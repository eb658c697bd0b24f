/**
 * Clients that stay connected while nodes are restarted, and write down every request that failed.
 *
 * Each keeps one connection. Told that it closes, a client goes to another node. It repeats a request as proxies do: only where
 * the connection failed before anything was answered. Every document is written once, so a repetition of a write that happened
 * is a conflict, and counts as failed.
 */

import { Agent, type IncomingMessage, request } from 'node:http';
import { Agent as HttpsAgent, request as requestHttps } from 'node:https';
import { performance } from 'node:perf_hooks';
import type { TestNode } from './harness.ts';

/** By strategy, which is also the database's name. */
export const strategies = ['single-leader', 'multi-leader', 'leaderless'] as const;

/** Nine clients without it would take the processor time that a node needs to start. */
const pauseMs = 50;

export interface RollingClients {
  /** What was answered with anything else than success, in words. */
  readonly failed: string[];
  /** Connections that broke under a request, other than those that nobody accepted. */
  readonly broken: string[];
  readonly answered: () => number;
  readonly longestMs: () => number;
  stop(): Promise<void>;
}

interface Notes {
  readonly failed: string[];
  readonly broken: string[];
  answered: number;
  longestMs: number;
  isStopped: boolean;
}

interface Answer {
  readonly status: number;
  readonly text: string;
  readonly isClosing: boolean;
}

/** @param ca the authority of nodes that are reached by HTTPS */
export function startRollingClients(nodes: readonly TestNode[], ca?: Buffer): RollingClients {
  const notes: Notes = { failed: [], broken: [], answered: 0, longestMs: 0, isStopped: false };
  const clients = nodes.flatMap((_, first) =>
    strategies.map((strategy) => runClient(nodes, { first, strategy, notes, ca })),
  );
  const running = Promise.all(clients);
  return {
    ...{ failed: notes.failed, broken: notes.broken },
    answered: () => notes.answered,
    longestMs: () => notes.longestMs,
    async stop() {
      notes.isStopped = true;
      await running;
    },
  };
}

interface ClientOptions {
  readonly first: number;
  readonly strategy: (typeof strategies)[number];
  readonly notes: Notes;
  readonly ca: Buffer | undefined;
}

async function runClient(nodes: readonly TestNode[], { ca, first, notes, strategy }: ClientOptions): Promise<void> {
  const settings = { keepAlive: true, maxSockets: 1 };
  const agents = { http: new Agent(settings), https: new HttpsAgent({ ...settings, ca }) };
  let at = first;
  const ask = async (method: string, path: string, body?: string): Promise<void> => {
    const startedAt = performance.now();
    for (let attempt = 1; ; attempt += 1) {
      const node = nodes[at % nodes.length]!;
      const what = `${method} ${node.name}/${path}`;
      const answer = await send(agents, method, `${node.url}/${path}`, body).catch((error: Error) => error);
      if (answer instanceof Error || answer.isClosing) at += 1;
      const tookMs = Math.round(performance.now() - startedAt);
      if (answer instanceof Error) {
        if (!('code' in answer && answer.code === 'ECONNREFUSED')) notes.broken.push(`${what}: ${answer.message}`);
        if (attempt < 2 * nodes.length) continue;
        notes.failed.push(`${what}: ${answer.message}`);
      } else if (answer.status >= 300 && !(answer.status === 404 && strategy === 'multi-leader')) {
        notes.failed.push(`${what} (attempt ${attempt}, ${tookMs} ms): ${answer.status} ${answer.text}`);
      }
      notes.answered += 1;
      notes.longestMs = Math.max(notes.longestMs, tookMs);
      return;
    }
  };
  for (let number = 0; !notes.isStopped; number += 1) {
    const path = `${strategy}/from-${first}-${number}`;
    await ask('PUT', path, JSON.stringify({ number }));
    await ask('GET', path);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
  agents.http.destroy();
  agents.https.destroy();
}

interface Agents {
  readonly http: Agent;
  readonly https: HttpsAgent;
}

function send(agents: Agents, method: string, url: string, body: string | undefined): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const headers = body === undefined ? {} : { 'content-type': 'application/json' };
    const isTls = url.startsWith('https:');
    const agent = isTls ? agents.https : agents.http;
    const asked = (isTls ? requestHttps : request)(url, { agent, method, headers }, (reply: IncomingMessage) => {
      const chunks: Buffer[] = [];
      reply.on('data', (chunk: Buffer) => chunks.push(chunk));
      reply.on('error', reject);
      reply.on('end', () => {
        const text = Buffer.concat(chunks).toString().trim();
        resolve({ status: reply.statusCode ?? 0, text, isClosing: reply.headers.connection === 'close' });
      });
    });
    asked.on('error', reject);
    asked.end(body);
  });
}
