/** The story, one chapter at a time. Later titles are hidden, because they would answer the question. */

import { useComputed } from '@preact/signals';
import { ArrowRight } from 'lucide-preact';
import { useEffect, useRef } from 'preact/hooks';
import { dictionary } from '../../../examples/shared/language.ts';
import { catalog, freePlay } from '../../../simulation/laboratory/catalog.ts';
import type { Experiment } from '../experiment/experiment.ts';
import { say } from '../experiment/names.ts';
import { isStacked } from '../stage/media.ts';
import { Deeds } from './deeds.tsx';
import { QuizPrompt, QuizResults } from './quiz.tsx';

const words = dictionary({
  en: {
    next: 'Next',
    begin: 'Open the tools',
    chapters: 'Chapters',
    chapter: (number: number) => `Chapter ${number}`,
  },
  ko: { next: '다음', begin: '도구 열기', chapters: '장 목록', chapter: (number: number) => `${number}장` },
});

export function Chapters({ experiment }: { experiment: Experiment }) {
  const { player } = experiment;
  const { chapters, choices } = experiment.run.value;
  const isOffScript = useComputed(
    () => player.time.value >= (experiment.run.value.choices.actions[0]?.at ?? Infinity),
  ).value;
  const present = player.stop.value;
  return (
    <>
      <ol class="lab-steps" aria-label={words().chapters}>
        {player.stops.value.map(({ at }, index) => {
          const label = index <= present ? `${index + 1}. ${say(chapters[index]!.title)}` : words().chapter(index + 1);
          return (
            <li key={at}>
              <button
                type="button"
                aria-label={label}
                title={label}
                aria-current={index === present && 'step'}
                data-passed={index < present}
                onClick={() => player.seek(at)}
              >
                {index + 1}
              </button>
            </li>
          );
        })}
      </ol>
      {!isOffScript && present >= 0 && <OpenChapter experiment={experiment} index={present} />}

      {choices.actions.length > 0 && <Deeds experiment={experiment} />}
    </>
  );
}

function OpenChapter({ experiment, index }: { experiment: Experiment; index: number }) {
  const { player } = experiment;
  const { chapters, choices } = experiment.run.value;
  const { title, text, question: quiz } = chapters[index]!;
  const isLast = index === chapters.length - 1 && choices.actions.length === 0;
  const card = useRef<HTMLElement>(null);
  // The focused button may have left with its chapter.
  useEffect(() => {
    if (document.activeElement === document.body) card.current?.focus({ preventScroll: true });
    if (isStacked.value && index > 0 && !quiz) scrollToFit(card.current!);
  }, [index]);
  function goOn() {
    const next = player.stops.value[index + 1];
    if (next && player.isPlaying.value && player.restMs.value === 0) player.seek(next.at);
    else player.play('next-stop');
  }
  return (
    <article class="lab-chapter" ref={card} tabIndex={-1}>
      <h2>{say(title)}</h2>
      <p>{say(text)}</p>
      {quiz && <QuizPrompt experiment={experiment} index={index} quiz={quiz} />}
      {isLast && <QuizResults experiment={experiment} />}
      {isLast && <Onward experiment={experiment} />}
      {!isLast && !quiz && (
        <button type="button" class="lab-next" onClick={goOn}>
          {player.restMs.value > 0 && <i key={index} style={{ animationDuration: `${player.restMs.value}ms` }} />}
          {words().next} <ArrowRight aria-hidden="true" />
        </button>
      )}
    </article>
  );
}

/** On a small phone the lines above the stage scroll away for the text. The stage stays whole. */
function scrollToFit(chapter: HTMLElement): void {
  const main = chapter.closest('main')!;
  const topOf = (selector: string) => main.querySelector(selector)!.getBoundingClientRect().top;
  const spare = topOf('.lab-stage') - main.getBoundingClientRect().top;
  const top = Math.min(spare, chapter.getBoundingClientRect().bottom - topOf('.lab-transport'));
  if (top > 0) main.scrollBy({ top });
}

/** Leads to the next story of this scenario, or else to the next scenario. */
function Onward({ experiment }: { experiment: Experiment }) {
  const { stories, id } = experiment.scenario;
  const story = stories.indexOf(experiment.story) + 1;
  const label = stories[story]?.label;
  if (id === freePlay.id) {
    return (
      <button
        type="button"
        class="main"
        onClick={() => {
          experiment.panel.value = 'act';
        }}
      >
        {words().begin}
      </button>
    );
  }
  const next = catalog[catalog.findIndex((listed) => listed.id === id) + 1] ?? freePlay;
  return (
    <a class="lab-go" href={label ? experiment.freshHash({ story }) : `#lab?scenario=${next.id}`}>
      <span>
        {words().next}
        <span class="lab-onward">: {say(label ?? next.title)}</span>
      </span>
      <ArrowRight aria-hidden="true" />
    </a>
  );
}
