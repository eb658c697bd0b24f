// Checks the built site. VitePress checks neither anchors, nor pictures, nor the menus.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const origin = 'http://site';
const targets = /<[a-z]+ [^>]*?\b(?:href|src|srcset)="([^"]+)"/g;

/** Gives a line for each link, picture, script or style that leads to no file of the site, or to no element. */
export function deadLinks(site) {
  const names = readdirSync(site, { recursive: true }).filter((name) => name.endsWith('.html'));
  const pages = new Map(names.map((name) => [join(site, name), readFileSync(join(site, name), 'utf8')]));

  function isDead({ pathname, hash }) {
    const file = join(site, decodeURI(pathname).replace(/\/$/, '/index.html'));
    // The laboratory takes a scenario from the anchor.
    if (hash === '' || pathname === '/laboratory/') return !existsSync(file);
    return !pages.get(file)?.includes(` id="${decodeURI(hash.slice(1))}"`);
  }

  return names.flatMap((name) =>
    [...new Set([...pages.get(join(site, name)).matchAll(targets)].map(([, target]) => target))]
      .filter((target) => {
        const url = new URL(target, `${origin}/${name}`);
        return url.origin === origin && isDead(url);
      })
      .map((target) => `${name} has a dead link to ${target}.`),
  );
}
