// The pages of the site are the README and everything that its links reach, at the same paths as in the repository. Source files and
// folders become pages too, so the site needs no other host. A path from the root in backquotes counts as a link.
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';

export const root = fileURLToPath(new URL('..', import.meta.url));
export const pagesFolder = join(root, 'site/pages');

/** Code, in which nothing is a link; the text and the target of a link; or the tag and the file of a picture in HTML. */
const links =
  /(^ *```[\s\S]*?^ *```|`[^`\n]*`)|\[((?:`[^`\n]*`|[^[\]`])*)\]\(([^)\s]+)\)|(<(?:img|source) [^>]*?\bsrc(?:set)?=")([^":]+)(?=")/gm;
const quotedPath = /^`((?:api|bench|console|deploy|docs|examples|scripts|simulation|site|src|test)\/[\w./-]*)`$/;
const laboratory = 'http://127.0.0.1:5984/_console/';
/** Longer than a fence inside a source file. */
const fence = '````';

export const read = (path) => readFileSync(join(root, path), 'utf8');
const isFolder = (path) => statSync(join(root, path)).isDirectory();
/** Hundreds of tests would be most of the site, so they are only named. */
const isTest = (path) => path.endsWith('.test.ts');

/** The page that shows a file or a folder of the repository. */
export function pageOf(path) {
  if (isFolder(path)) return posix.join(path, 'index.md');
  return path.endsWith('.md') ? path.replace(/README\.md$/, 'index.md') : `${path}.md`;
}

/** @param generated pages by their paths, which take the place of the repository's files */
export function collectPages(generated) {
  const reached = new Set(['README.md']);

  const relative = (from, path) => `./${posix.relative(posix.dirname(pageOf(from)), path)}`;

  /** The address, on the page of `from`, of a file or a folder of the repository. */
  function reach(from, path) {
    if (/\.(png|svg)$/.test(path)) {
      // VitePress takes the first copy for a picture in a page, and the second one for a link.
      for (const folder of ['.', 'public']) cpSync(join(root, path), join(pagesFolder, folder, path));
      return relative(from, path);
    }
    const readme = `${path}/README.md`;
    reached.add(existsSync(join(root, readme)) ? readme : path);
    return relative(from, pageOf(path));
  }

  function pathOf(from, file) {
    const path = posix.join(posix.dirname(pageOf(from)), file).replace(/\/$/, '');
    if (!existsSync(join(root, path))) throw new Error(`${from} has a dead link to ${file}.`);
    return path;
  }

  function relinked(from, text, target) {
    if (target.startsWith(`${laboratory}#lab`))
      return `[${text}](${target.replace(laboratory, `${relative(from, 'laboratory')}/`)}){target="_blank"}`;
    if (/^([a-z]+:|#)/.test(target)) return `[${text}](${target})`;
    const [file, anchor = ''] = target.split(/(?=#)/);
    const path = pathOf(from, file);
    return isTest(path) ? `<abbr title="${path}">${text}</abbr>` : `[${text}](${reach(from, path)}${anchor})`;
  }

  /** A folder becomes a link only when its path ends with a slash. */
  function linkedIfPath(from, code) {
    const written = quotedPath.exec(code)?.[1];
    if (written === undefined || !existsSync(join(root, written))) return code;
    const path = written.replace(/\/$/, '');
    const staysText = path === from || isTest(path) || (isFolder(path) && path === written);
    return staysText ? code : `[${code}](${reach(from, path)})`;
  }

  const withLinks = (path, text) =>
    text.replace(links, (_, code, words, target, tag, picture) => {
      if (code !== undefined) return linkedIfPath(path, code);
      return tag === undefined ? relinked(path, words, target) : tag + reach(path, pathOf(path, picture));
    });

  function markdownOf(path) {
    if (path.endsWith('.md')) return withLinks(path, generated.get(path) ?? read(path));
    const names = isFolder(path) ? readdirSync(join(root, path)) : undefined;
    const body = names
      ? withLinks(path, names.map((name) => listed(path, name)).join('\n'))
      : `${fence}${languageOf(path)}\n${read(path).trimEnd()}\n${fence}`;
    return `---\nsearch: false\naside: false\n---\n\n# \`${path}\`\n\n${body}\n`;
  }

  for (const path of reached) {
    const file = join(pagesFolder, pageOf(path));
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, markdownOf(path));
  }
}

function languageOf(path) {
  const extension = posix.extname(path).slice(1);
  return { conf: 'nginx', mjs: 'js' }[extension] ?? extension;
}

function listed(folder, name) {
  if (!name.endsWith('.md')) return `- \`${name}\``;
  return `- [${/^# (.+)/m.exec(read(`${folder}/${name}`))[1]}](${name})`;
}
