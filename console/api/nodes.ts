/** Which node the page asks: the one that served it, and the next one when that falls silent. */

import { signal } from '@preact/signals';
import { person } from './session.ts';

/** All addresses of nodes end with a slash. */
export const servingNode = new URL('..', document.baseURI).href;
export const askedNode = signal(servingNode);
const knownNodes = signal<readonly string[]>([servingNode]);

const probeMsMax = 1_500;
let search: Promise<boolean> | undefined;

export function learnNodes(urls: readonly string[]): void {
  const all = [...new Set([servingNode, ...urls.map((url) => url.replace(/\/*$/, '/'))])];
  if (all.join() !== knownNodes.peek().join()) knownNodes.value = all;
}

/** Turns to the first other node that answers and knows the person. Says whether there is one. */
export async function leaveNode(silent: string): Promise<boolean> {
  if (askedNode.peek() !== silent) return true;
  search ??= Promise.any(
    knownNodes
      .peek()
      .filter((node) => node !== silent)
      .map(probe),
  )
    .then(
      (node) => {
        askedNode.value = node;
        return true;
      },
      () => false,
    )
    .finally(() => {
      search = undefined;
    });
  return search;
}

async function probe(node: string): Promise<string> {
  const signal = AbortSignal.timeout(probeMsMax);
  const answer = await fetch(`${node}_session`, { credentials: 'include', signal });
  const { userCtx } = await answer.json();
  if (!answer.ok || userCtx.name !== person.peek()?.name) throw new Error(`${node} does not know this login.`);
  return node;
}

/** Loads the page again, from the node that answers. */
export function reloadConsole(): void {
  if (askedNode.peek() === servingNode) location.reload();
  else location.assign(`${askedNode.peek()}_console/${location.hash}`);
}
