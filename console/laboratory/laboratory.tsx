/** The laboratory's entry. The address names a scenario or holds a recording. Without either, the page offers all scenarios. */

import { Fragment, type VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { chooseLanguage, dictionary } from '../../examples/shared/language.ts';
import { loadScenario } from '../../simulation/laboratory/catalog.ts';
import { LaboratoryError } from '../../simulation/laboratory/limits.ts';
import { parseLink } from '../../simulation/laboratory/link.ts';
import { Experiment } from './experiment/experiment.ts';
import { say } from './experiment/names.ts';
import { ExperimentPage } from './experiment-page.tsx';
import { Gallery } from './gallery/gallery.tsx';
import { TitleBar } from './theatre/title-bar.tsx';
import './laboratory.css';

const words = dictionary({
  en: { loading: 'Starting the nodes…', failed: 'This link does not open', again: 'Load again' },
  ko: { loading: '노드를 시작하는 중…', failed: '링크를 열 수 없습니다', again: '다시 불러오기' },
});

export function Laboratory() {
  const [page, setPage] = useState<VNode>();
  useEffect(() => {
    let visits = 0;
    async function follow() {
      const visit = ++visits;
      setPage(undefined);
      const next = await pageOf(location.hash).catch((error: Error) => <Failure error={error} />);
      if (visit === visits) setPage(<Fragment key={visit}>{next}</Fragment>);
    }
    void follow();
    addEventListener('hashchange', follow);
    return () => removeEventListener('hashchange', follow);
  }, []);
  return (
    page ?? (
      <p class="loading" aria-busy="true">
        {words().loading}
      </p>
    )
  );
}

async function pageOf(hash: string): Promise<VNode> {
  const { lang, recording, scenario, why } = Object.fromEntries(new URLSearchParams(hash.replace(/^[^?]*/, '')));
  if (lang === 'en' || lang === 'ko') chooseLanguage(lang);
  // Only the link of a traced write needs this code, so the first scenario loads without it.
  if (recording !== undefined) return (await import('./recording-page.tsx')).recordingPageOf(recording);
  if (scenario === undefined) return <Gallery />;
  const link = parseLink(hash);
  const experiment = new Experiment(await loadScenario(link.scenario), link);
  if (why && experiment.run.value.events[Number(why)]) experiment.explain(Number(why));
  return <ExperimentPage experiment={experiment} />;
}

function Failure({ error }: { error: Error }) {
  return (
    <>
      <TitleBar title={words().failed} />
      <main class="lab lab-failure">
        <p class="note bad" role="alert">
          {error instanceof LaboratoryError ? say(error.text) : error.message}
        </p>
        <button type="button" onClick={() => location.reload()}>
          {words().again}
        </button>
      </main>
    </>
  );
}
