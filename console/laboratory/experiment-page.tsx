/** A scenario on the stage. */

import { useSignalEffect } from '@preact/signals';
import { dictionary } from '../../examples/shared/language.ts';
import { comparisonAt } from './experiment/comparison.ts';
import type { Experiment } from './experiment/experiment.ts';
import { say } from './experiment/names.ts';
import { settingsText } from './experiment/sentences.ts';
import { PersonFigure } from './figures/person.tsx';
import { ReplicaFigure } from './figures/replica.tsx';
import { Topic } from './gallery/topic.tsx';
import { Acting } from './panels/acting.tsx';
import { Chapters } from './panels/chapters.tsx';
import { Details } from './panels/details.tsx';
import { JustNow, Why } from './panels/events.tsx';
import { Legend } from './panels/legend.tsx';
import { MerkleTreePanel } from './panels/merkle-tree.tsx';
import { QuorumPanel } from './panels/quorum.tsx';
import { Stage } from './stage/stage.tsx';
import { Switch } from './theatre/switch.tsx';
import { Theatre } from './theatre/theatre.tsx';
import { TitleBar } from './theatre/title-bar.tsx';

const words = dictionary({
  en: { story: 'Story', act: 'Break it', why: 'Why?', panel: 'Panel', variant: 'Variant' },
  ko: { story: '이야기', act: '직접 해 보기', why: '왜?', panel: '패널', variant: '비교 대상' },
});

/** Browsers limit how often a page may change its address. */
const addressDelayMs = 300;

export function ExperimentPage({ experiment }: { experiment: Experiment }) {
  const { player, panel } = experiment;
  useSignalEffect(() => {
    const [before, hash] = [location.hash, experiment.hash()];
    const write = () => location.hash === before && history.replaceState(null, '', hash);
    const timer = setTimeout(write, addressDelayMs);
    return () => clearTimeout(timer);
  });
  useSignalEffect(() => {
    const isAsking = player.stops.peek()[player.stop.value]?.restMs === Infinity;
    if (isAsking && player.chosen.peek() === undefined) panel.value = 'story';
  });
  useSignalEffect(() => {
    if (player.chosen.value !== undefined) panel.value = 'why';
    // Playing on and Escape drop the chosen event. The empty panel would hide the next chapters.
    else if (panel.peek() === 'why') panel.value = 'story';
  });
  return (
    <>
      <TitleBar title={say(experiment.scenario.title)} hash={() => experiment.hash()} />
      <Theatre player={player} stage={<Scene experiment={experiment} />} panel={<Panel experiment={experiment} />} />
    </>
  );
}

function Scene({ experiment }: { experiment: Experiment }) {
  const { scenario, story, warning } = experiment;
  const state = experiment.state.value;
  return (
    <>
      <header>
        <p>
          {scenario.topic && <Topic topic={scenario.topic} />}
          <small>{settingsText(story.setup, state.quorum)}</small>
        </p>
        {scenario.stories.length > 1 && (
          <Switch
            label={words().variant}
            options={scenario.stories.map(({ label = scenario.title }, index) => [index, say(label)])}
            value={scenario.stories.indexOf(story)}
            onChange={(index) => location.assign(experiment.freshHash({ story: index }))}
          />
        )}
      </header>
      {warning.value && (
        <p class="note warn" role="alert">
          {say(warning.value)}
        </p>
      )}
      <Stage
        player={experiment.player}
        places={story.setup.places}
        faults={state}
        figure={(place) => {
          const Figure = place.kind === 'client' ? PersonFigure : ReplicaFigure;
          return <Figure experiment={experiment} state={state} place={place} />;
        }}
      />
    </>
  );
}

function Panel({ experiment }: { experiment: Experiment }) {
  const { player, panel } = experiment;
  const hasSliders = panel.value === 'story' && experiment.story.survey !== undefined;
  const chapter = experiment.run.value.chapters[player.stop.value];
  return (
    <>
      <Switch
        label={words().panel}
        options={(['story', 'act', 'why'] as const).map((name) => [name, words()[name]])}
        value={panel.value}
        onChange={(name) => {
          panel.value = name;
          if (name !== 'why') player.chosen.value = undefined;
        }}
      />
      <p class="unseen" role="status">
        {chapter && `${say(chapter.title)}. ${say(chapter.text)} ${chapter.question ? say(chapter.question.text) : ''}`}
      </p>
      <div class="lab-sheet" key={panel.value}>
        {panel.value === 'story' && <Chapters experiment={experiment} />}
        {panel.value === 'act' && <Acting experiment={experiment} />}
        {panel.value === 'why' && <Why player={player} details={(id) => <Details experiment={experiment} id={id} />} />}
      </div>
      {hasSliders && <QuorumPanel experiment={experiment} />}
      {panel.value === 'story' && (
        <>
          <LastComparison experiment={experiment} />
          <Legend strategy={experiment.story.setup.strategy} />
        </>
      )}
      {!hasSliders && panel.value !== 'act' && <JustNow player={player} />}
    </>
  );
}

function LastComparison({ experiment: { player, run } }: { experiment: Experiment }) {
  const comparison = comparisonAt(run.value, player.time.value);
  return comparison ? <MerkleTreePanel player={player} comparison={comparison} /> : null;
}
