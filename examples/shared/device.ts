/** The replica in this browser. Its nodes are listed in `nodes.json`, beside the folders of the apps. */

import './needs-storage.ts';
import { openDevice } from 'tercet/device';
import app from '../tercet.config.ts';

export const tercet = openDevice(findNodes, {
  app,
  strictJson: true,
  author: () => localStorage.getItem('name') ?? undefined,
});

/** Who is signed in. The page starts again for another person, so nothing of the last one stays on the screen. */
export const { user } = tercet;

let changing: Promise<void> | undefined;

tercet.subscribe(async () => {
  await Promise.allSettled([changing]);
  if (tercet.user === user) return;
  // The address may have the name of a private page.
  if (user !== undefined) history.replaceState(null, '', location.pathname + location.search);
  location.reload();
});

/** Lets a sign-in or sign-out finish before the page starts again. */
export function finish(change: Promise<void>): Promise<void> {
  changing = change;
  return change;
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
