/** The links of Markdown pages, for the tests of the checkout and of the package. Paths begin at the root, with forward slashes. */

import { posix } from 'node:path';

export interface PageTree {
  /** Whether a file or a folder exists. */
  has(path: string): boolean;
  read(path: string): string;
}

export const withoutCodeBlocks = (text: string) => text.replace(/^ *```[\s\S]*?^ *```/gm, '');

/** The targets of the links and pictures, in Markdown and in HTML. */
export function linksIn(text: string): readonly string[] {
  const prose = withoutCodeBlocks(text).replace(/`[^`\n]*`/g, '');
  return prose.match(/(?<=\]\(|^\[[^\]]+\]: |\b(?:href|src|srcset)=")[^)"\s]+/gm) ?? [];
}

/** GitHub's rule: the words of a heading in small letters, without punctuation, joined by hyphens. A repeated heading gets a number. */
function anchorsIn(text: string): readonly string[] {
  const anchors = [...withoutCodeBlocks(text).matchAll(/^#+ (.+)$/gm)].map(([, heading = '']) =>
    heading
      .replace(/\]\([^)]*\)/g, '')
      .toLowerCase()
      .replace(/[^\p{L}\p{N}\s_-]/gu, '')
      .replaceAll(' ', '-'),
  );
  return anchors.map((anchor, at) => {
    const earlier = anchors.slice(0, at).filter((other) => other === anchor).length;
    return earlier === 0 ? anchor : `${anchor}-${earlier}`;
  });
}

/** The links of a page that lead to no file of the tree, or to no heading. Links to other hosts are not checked. */
export function deadLinks(page: string, tree: PageTree): readonly string[] {
  return linksIn(tree.read(page)).filter((link) => {
    if (/^[a-z]+:/.test(link)) return false;
    const [file = '', anchor] = decodeURI(link).split('#');
    const path = file === '' ? page : posix.join(posix.dirname(page), file).replace(/\/$/, '');
    if (file.startsWith('/') || path.startsWith('..') || !tree.has(path)) return true;
    return anchor !== undefined && path.endsWith('.md') && !anchorsIn(tree.read(path)).includes(anchor);
  });
}
