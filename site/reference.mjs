// The reference of the TypeScript API: a page for each entry of the package. TypeDoc cannot run the project's TypeScript, so it reads the
// declarations that the build has written, with their comments. It leaves out the types that no entry exports, so those come from the
// snapshots in api/.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Application } from 'typedoc';
import { entries } from '../scripts/package-entries.mjs';
import { read, root } from './pages.mjs';

/** Gives the pages by the paths of the snapshots in api/, to which the manual links. */
export async function referencePages() {
  const out = mkdtempSync(join(tmpdir(), 'tercet-reference-'));
  try {
    await generate(out);
    const pageOf = ({ name, specifier }) => {
      const snapshot = read(`api/${name}.md`);
      const page = withUnexported(withInnerComments(readFileSync(join(out, `${name}.md`), 'utf8'), snapshot), snapshot);
      // Without an id of its own, the title `tercet/client` would take that of the class `TercetClient`.
      return `---\noutline: [2, 3]\n---\n\n# ${specifier} {#top}\n\n${page}`;
    };
    return new Map(entries.map((entry) => [`api/${entry.name}.md`, pageOf(entry)]));
  } finally {
    rmSync(out, { recursive: true });
  }
}

/** TypeDoc drops comments inside a union. So a type with inner comments gets its code from the snapshot. */
function withInnerComments(page, snapshot) {
  return page.replace(/(?<=^```ts\n)type (\w+)[\s\S]*?(?=^```)/gm, (code, name) => {
    const written = new RegExp(`(?<=^export )type ${name}\\b[^]*?(?=^\`\`\`)`, 'm').exec(snapshot)?.[0];
    return written?.includes('/**') ? written : code;
  });
}

/** Adds the snapshot's last part to a page, and makes links of the names that TypeDoc has left as text. */
function withUnexported(page, snapshot) {
  const [unexported = ''] = /^## Not exported\n[\s\S]*/m.exec(snapshot) ?? [];
  const names = new Set(unexported.match(/(?<=^### )[A-Z]\w+$/gm));
  const linked = page.replace(/^```[\s\S]*?^```|\[`[^`\n]*`\]|`([^`\n]*)`/gm, (whole, word) =>
    names.has(word) ? `[${whole}](#type-${word})` : whole,
  );
  return `${linked}\n${unexported.replace(/^### (\w+)$/gm, '$& {#type-$1}')}`;
}

async function generate(out) {
  const typedoc = await Application.bootstrapWithPlugins({
    entryPoints: entries.map(({ file }) => join(root, 'dist', file)),
    tsconfig: join(root, 'site/tsconfig.json'),
    plugin: [import.meta.resolve('typedoc-plugin-markdown')],
    out,
    logLevel: 'Warn',
    readme: 'none',
    router: 'module',
    disableSources: true,
    excludeExternals: true,
    sortEntryPoints: false,
    useTsLinkResolution: false,
    sort: ['source-order'],
    groupOrder: ['Functions', 'Classes', 'Interfaces', '*', 'References'],
    hideBreadcrumbs: true,
    hidePageHeader: true,
    hidePageTitle: true,
    useCustomAnchors: true,
    useCodeBlocks: true,
    expandParameters: true,
    expandObjects: true,
    sanitizeComments: true,
    parametersFormat: 'table',
    propertiesFormat: 'table',
    typeDeclarationFormat: 'table',
  });
  const project = await typedoc.convert();
  if (project === undefined) throw new Error('TypeDoc could not read the declarations.');
  for (const [at, module] of project.children.entries()) module.name = entries[at].name;
  await typedoc.generateOutputs(project);
  if (typedoc.logger.hasErrors()) throw new Error('TypeDoc could not write the reference.');
}
