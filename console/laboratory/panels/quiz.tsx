/** The person guesses, the run shows the answer, and the last chapter says it. */

import { useEffect, useRef } from 'preact/hooks';
import { dictionary } from '../../../examples/shared/language.ts';
import type { ChapterQuiz } from '../../../simulation/laboratory/run.ts';
import type { Experiment } from '../experiment/experiment.ts';
import { say } from '../experiment/names.ts';

const words = dictionary({
  en: {
    hint: 'Guess, and the run goes on.',
    right: '✓ You guessed right.',
    wrong: '✕ Not quite. Your guess was:',
  },
  ko: {
    hint: '답을 고르면 이어서 재생됩니다.',
    right: '✓ 맞혔습니다.',
    wrong: '✕ 틀렸습니다. 내가 고른 답:',
  },
});

export function QuizPrompt({ experiment, index, quiz }: { experiment: Experiment; index: number; quiz: ChapterQuiz }) {
  const { predictions, player } = experiment;
  const box = useRef<HTMLFieldSetElement>(null);
  // On a phone the last options would lie behind the controls, and nothing would hint at them.
  useEffect(() => {
    box.current?.querySelector('button:last-of-type')?.scrollIntoView({ block: 'nearest' });
  }, []);
  function predict(option: number) {
    predictions.value = { ...predictions.value, [index]: option };
    player.resume();
  }
  return (
    <fieldset class="lab-question" ref={box}>
      <legend>{say(quiz.text)}</legend>
      {quiz.options.map((text, option) => (
        <button
          key={text.en}
          type="button"
          aria-pressed={predictions.value[index] === option}
          onClick={() => predict(option)}
        >
          {say(text)}
        </button>
      ))}
      <small>{words().hint}</small>
    </fieldset>
  );
}

export function QuizResults({ experiment }: { experiment: Experiment }) {
  return experiment.run.value.chapters.map(({ question: quiz }, index) => {
    if (!quiz) return null;
    const right = quiz.options[quiz.right]!;
    const prediction = quiz.options[experiment.predictions.value[index] ?? -1];
    return (
      <div key={quiz.text.en} class={`lab-verdict ${prediction ? (prediction === right ? 'good' : 'bad') : ''}`}>
        <b>{say(quiz.text)}</b>
        {prediction && <strong>{prediction === right ? words().right : `${words().wrong} ${say(prediction)}`}</strong>}
        <p>{say(quiz.answer)}</p>
      </div>
    );
  });
}
