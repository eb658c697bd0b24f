/** The replica in this browser. Its nodes are listed in `nodes.json`, beside the folders of the apps. */

import { openDevice } from 'tercet/device';

export const tercet = openDevice(findNodes, { author: () => localStorage.getItem('name') ?? undefined });

/** Who is signed in. The page starts again for another person, so nothing of the last one stays on the screen. */
export const { user } = tercet;

let signing: Promise<void> | undefined;

tercet.subscribe(async () => {
  await Promise.allSettled([signing]);
  if (tercet.user !== user) location.reload();
});

export function signIn(name: string, password: string): Promise<void> {
  signing = tercet.signIn(name, password);
  return signing;
}

export function signOut(): Promise<void> {
  location.hash = '';
  signing = tercet.signOut();
  return signing;
}

/** `?node=NAME` in the address of the page puts that node first. */
async function findNodes(): Promise<string[]> {
  const answer = await fetch('../nodes.json', { cache: 'no-cache' });
  if (!answer.ok) throw new Error(`nodes.json: ${answer.status}`);
  const nodes: readonly { name: string; url: string }[] = await answer.json();
  const wanted = new URLSearchParams(location.search).get('node');
  return nodes
    .toSorted((one, other) => Number(other.name === wanted) - Number(one.name === wanted))
    .map(({ url }) => new URL(url, answer.url).href.replace(/\/$/, ''));
}
