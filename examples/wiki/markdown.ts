/** Turns the text of a page into HTML. `[[Page]]` and `[[Page|words]]` are links to other pages. */

import MarkdownIt, { type Env } from 'markdown-it';
import { linkTo } from '../shared/address.ts';
import { inNewTab } from '../shared/web-links.ts';

interface Sources extends Env {
  readonly exists: (page: string) => boolean;
  /** The address from which the browser can load an image. */
  readonly imageUrl: (source: string) => string;
}

const markdown = new MarkdownIt({ linkify: true, breaks: true });
// People write `example.com` without `https://`. An address with a user name must not end at the name.
markdown.linkify.set({ fuzzyLink: true, urlAuth: true });
const link = /\[\[([^\][|\n]+)(?:\|([^\][\n]+))?\]\]/y;
/** Brackets in code are no link. */
const codeOrLink = new RegExp(`\`\`\`[^]*?\`\`\`|\`[^\`\\n]+\`|${link.source}`, 'g');

markdown.inline.ruler.before('link', 'page link', (state, isSilent) => {
  link.lastIndex = state.pos;
  const match = link.exec(state.src);
  if (match === null) return false;
  if (!isSilent) {
    const [, page = '', label = page] = match;
    const open = state.push('link_open', 'a', 1);
    open.attrSet('href', linkTo(page.trim()));
    if (!(state.env as Sources).exists(page.trim())) open.attrSet('class', 'missing');
    state.push('text', '', 0).content = label.trim();
    state.push('link_close', 'a', -1);
  }
  state.pos += match[0].length;
  return true;
});

markdown.core.ruler.push('addresses', ({ tokens, env }) => {
  for (const token of tokens.flatMap(({ children }) => children ?? [])) {
    if (token.type === 'image') token.attrSet('src', (env as Sources).imageUrl(String(token.attrGet('src'))));
    const href = String(token.attrGet('href') ?? '#');
    if (/^([a-z][\w+.-]*:|\/)/i.test(href)) token.attrs!.push(...Object.entries(inNewTab));
    // `[words](Name)` means a page, too.
    else if (!href.startsWith('#')) token.attrSet('href', `#${href}`);
  }
});

/** The HTML is safe: what looks like HTML in the text is shown as text. */
export function htmlOf(text: string, sources: Sources): string {
  return markdown.render(text, sources);
}

/** The pages to which a text links. */
export function linksIn(text: string): readonly string[] {
  return [...text.matchAll(codeOrLink)].flatMap(([, page]) => page?.trim() ?? []);
}

export function withLinksRenamed(text: string, from: string, to: string): string {
  return text.replace(codeOrLink, (whole, page?: string, label?: string) =>
    page?.trim().normalize() === from ? `[[${label ? `${to}|${label}` : to}]]` : whole,
  );
}
