/** Which page an address shows, and the links to the pages. */

import type { FunctionComponent } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { dictionary } from '../../examples/shared/language.ts';
import { isAdmin, person } from '../api/session.ts';
import { warning } from '../cluster/headline.tsx';
import { lazy } from '../parts/lazy.tsx';
import { usePresentLinkInView } from '../parts/present-link.ts';
import { linkBack, place } from './place.ts';

const words = dictionary({
  en: {
    pages: 'Pages',
    cluster: 'Cluster',
    databases: 'Databases',
    conflicts: 'Conflicts',
    replications: 'Replications',
    trace: 'Trace',
    access: 'Access',
    laboratory: 'Laboratory',
  },
  ko: {
    pages: '페이지',
    cluster: '클러스터',
    databases: '데이터베이스',
    conflicts: '충돌',
    replications: '복제',
    trace: '쓰기 추적',
    access: '접근 권한',
    laboratory: '실험실',
  },
});

const sections = {
  cluster: lazy(async () => (await import('../cluster/cluster-page.tsx')).ClusterPage),
  databases: lazy(async () => (await import('../databases/databases-page.tsx')).DatabasesPage),
  conflicts: lazy(async () => (await import('../conflicts/conflict-lists.tsx')).AllConflictsPage),
  replications: lazy(async () => (await import('../replications/replications-page.tsx')).ReplicationsPage),
  trace: lazy(async () => (await import('../trace/trace-page.tsx')).TracePage),
  access: lazy(async () => (await import('../access/access-page.tsx')).AccessPage),
};
type Section = keyof typeof sections;

const DatabaseFrame = lazy(async () => (await import('../databases/database-frame.tsx')).DatabaseFrame);
const pagesOfDatabase = new Map<string, FunctionComponent<{ readonly db: string }>>([
  ['documents', lazy(async () => (await import('../documents/documents-page.tsx')).DocumentsPage)],
  ['document', lazy(async () => (await import('../document/document-page.tsx')).DocumentPage)],
  ['import', lazy(async () => (await import('../files/import-page.tsx')).ImportPage)],
  ['indexes', lazy(async () => (await import('../indexes/indexes-page.tsx')).IndexesPage)],
  ['views', lazy(async () => (await import('../views/views-page.tsx')).ViewsPage)],
  ['settings', lazy(async () => (await import('../settings/settings-page.tsx')).SettingsPage)],
  ['changes', lazy(async () => (await import('../documents/changes-page.tsx')).ChangesPage)],
  ['conflicts', lazy(async () => (await import('../conflicts/conflict-lists.tsx')).ConflictsPage)],
  ['members', lazy(async () => (await import('../access/members-page.tsx')).MembersPage)],
]);

function allowedSections(): readonly Section[] {
  if (isAdmin.value) return Object.keys(sections) as Section[];
  return person.value?.name ? ['databases', 'access'] : ['databases'];
}

function presentSection(): Section {
  const { page, query } = place.value;
  if (query.db && pagesOfDatabase.has(page)) return 'databases';
  return allowedSections().find((section) => section === page) ?? allowedSections()[0]!;
}

export function Navigation() {
  const present = presentSection();
  const bar = usePresentLinkInView(present);
  return (
    <nav class="sections" ref={bar} aria-label={words().pages}>
      {allowedSections().map((section) => (
        <a key={section} href={linkBack(section)} aria-current={section === present && 'page'}>
          {words()[section]}
        </a>
      ))}
      <a href="#lab">{words().laboratory}</a>
    </nav>
  );
}

export function PresentPage() {
  const {
    page,
    query: { db, id },
  } = place.value;
  const section = presentSection();
  useArrival(
    [page, ['databases', 'access'].includes(section) && [db, id]].join(),
    [warning.value, id, db, words()[section], 'Tercet'].filter(Boolean).join(' · '),
  );
  const [OfDatabase, Page] = [pagesOfDatabase.get(page), sections[section]];
  if (!db || OfDatabase === undefined) return <Page />;
  return (
    <DatabaseFrame key={db} db={db}>
      <OfDatabase db={db} />
    </DatabaseFrame>
  );
}

/** Does what a browser does for a new page: it names the tab, and the keyboard begins at the top. */
function useArrival(key: string, title: string): void {
  const last = useRef(key);
  useLayoutEffect(() => {
    document.title = title;
    if (last.current === key) return;
    last.current = key;
    const main = document.querySelector('main')!;
    main.scrollTo(0, 0);
    main.focus();
  }, [key, title]);
}
