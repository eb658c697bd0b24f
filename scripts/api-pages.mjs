// Makes the pages in api/ from the declarations of the package's entries, and finds the functions that have no comment.
import { parseSync, visitorKeys } from 'oxc-parser';

/** The last heading of a page. site/reference.mjs takes the part below it. */
const unexported = 'Not exported';

const comments = /\/\*\*[\s\S]*?\*\//g;
const fenced = (code) => `\`\`\`ts\n${code}\n\`\`\``;

/**
 * Takes a file of declarations apart. The overloads of a function are one declaration.
 * @returns the imports, and the declarations by their names
 */
export function parseDeclarations(text) {
  const { program, errors } = parseSync('entry.d.ts', text);
  if (errors.length > 0) throw new Error(`The declarations are no TypeScript: ${errors[0].message}`);
  const imports = [];
  const declarations = new Map();
  for (const [at, statement] of program.body.entries()) {
    const written = text.slice(program.body[at - 1]?.end ?? 0, statement.end).trim();
    const node = statement.declaration ?? statement;
    const name = (node.id ?? node.declarations?.[0].id)?.name;
    if (name === undefined) {
      if (statement.specifiers.length > 0) imports.push(written);
      continue;
    }
    const earlier = declarations.get(name);
    const code = written.replace(/^(export )?declare /m, '$1');
    declarations.set(name, {
      name,
      part: partOf(statement),
      code: earlier === undefined ? code : `${earlier.code}\n\n${code}`,
      uncommented: [...(earlier?.uncommented ?? []), ...uncommentedIn(text, statement, name)],
    });
  }
  return { imports, declarations };
}

function partOf({ declaration }) {
  if (declaration === undefined) return unexported;
  return { TSDeclareFunction: 'Functions', ClassDeclaration: 'Classes' }[declaration.type] ?? 'Types';
}

const isFunctionType = (type) =>
  type?.type === 'TSFunctionType' ||
  (type?.type === 'TSParenthesizedType' && isFunctionType(type.typeAnnotation)) ||
  (type?.type === 'TSUnionType' && type.types.some(isFunctionType));

/** Methods, getters, and fields that hold a function. The comment of a class stands for that of its constructor. */
const isCallableMember = (node) =>
  /Method(Signature|Definition)$/.test(node.type)
    ? node.kind !== 'constructor'
    : /Property(Signature|Definition)$/.test(node.type) && isFunctionType(node.typeAnnotation?.typeAnnotation);

function nodesIn(node) {
  const children = visitorKeys[node.type].flatMap((key) => node[key] ?? []).filter((child) => child !== null);
  return [node, ...children.flatMap(nodesIn)];
}

function uncommentedIn(text, statement, name) {
  const lacksComment = ({ start }) => !text.slice(0, start).trimEnd().endsWith('*/');
  const isCallable = ['TSDeclareFunction', 'ClassDeclaration'].includes((statement.declaration ?? statement).type);
  const members = nodesIn(statement).filter((node) => isCallableMember(node) && lacksComment(node));
  return [
    ...(isCallable && lacksComment(statement) ? [name] : []),
    ...members.map(({ key }) => `${name}.${text.slice(key.start, key.end)}`),
  ];
}

/** API Extractor adds `_2` to a name that an entry reaches twice, and entries differ in whether they export a type. */
const identityOf = ({ code }) => code.replace(/^export /gm, '').replace(/(?<=[a-z])_\d\b/g, '');

/** A declaration stands on the page of the first entry that exports it. Gives these pages by the declarations' identities. */
function homesOf(entries) {
  const homes = new Map();
  for (const { name: page, declarations } of entries.toReversed())
    for (const declaration of declarations.values())
      if (declaration.part !== unexported) homes.set(identityOf(declaration), { page, name: declaration.name });
  return homes;
}

function pageOf({ name: page, specifier, imports, declarations }, homes) {
  const homeOf = (declaration) => homes.get(identityOf(declaration));
  const isHere = (declaration) => (homeOf(declaration)?.page ?? page) === page;
  const reached = new Set([...declarations.values()].filter(({ part }) => part !== unexported));
  for (const declaration of reached) {
    const words = isHere(declaration) ? declaration.code.replace(comments, '').match(/\w+/g) : [];
    for (const word of words) if (declarations.has(word)) reached.add(declarations.get(word));
  }
  const sorted = [...declarations.values()].filter((declaration) => reached.has(declaration));
  const here = sorted.filter(isHere);

  const linksTo = (sentence, isListed) => {
    const links = sorted
      .filter((declaration) => !isHere(declaration) && isListed(declaration))
      .map((declaration) => [declaration.name, homeOf(declaration)])
      .map(([name, home]) => `- [${name}](${home.page}.md#${home.name.toLowerCase()})`);
    return links.length === 0 ? [] : [sentence, links.join('\n')];
  };
  const foreign = [
    ...linksTo('This entry exports these too:', ({ part }) => part !== unexported),
    ...linksTo('Its types refer to these:', ({ part }) => part === unexported),
    ...(imports.length === 0 ? [] : [fenced(imports.join('\n'))]),
  ];
  const section = (heading, blocks) => (blocks.length === 0 ? [] : [`## ${heading}`, ...blocks]);
  const sectionOf = (heading) =>
    section(
      heading,
      here.filter(({ part }) => part === heading).flatMap(({ name, code }) => [`### ${name}`, fenced(code)]),
    );
  const blocks = [
    `# \`${specifier}\``,
    'The exports of this entry, and the types that they use. `npm run api` writes this page from the source.',
    ...['Functions', 'Classes', 'Types'].flatMap(sectionOf),
    ...section('From other entries and packages', foreign),
    ...sectionOf(unexported),
  ];
  return {
    path: `api/${page}.md`,
    text: `${blocks.join('\n\n')}\n`,
    uncommented: here.flatMap(({ uncommented }) => uncommented),
  };
}

/** @param entries the entries of the package, each with what `parseDeclarations` gives */
export function apiPages(entries) {
  const homes = homesOf(entries);
  return entries.map((entry) => pageOf(entry, homes));
}
