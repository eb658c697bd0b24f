/** The person guesses, the run shows the answer, and the last chapter says it. */

import { useEffect, useRef } from 'preact/hooks';
import { dictionary } from '../../../examples/shared/language.ts';
import type { Question } from '../../../simulation/laboratory/run.ts';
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

export function Asking({ experiment, index, question }: { experiment: Experiment; index: number; question: Question }) {
  const { guesses, player } = experiment;
  const box = useRef<HTMLFieldSetElement>(null);
  // On a phone the last options would lie behind the controls, and nothing would hint at them.
  useEffect(() => {
    box.current?.querySelector('button:last-of-type')?.scrollIntoView({ block: 'nearest' });
  }, []);
  function guess(option: number) {
    guesses.value = { ...guesses.value, [index]: option };
    player.resume();
  }
  return (
    <fieldset class="lab-question" ref={box}>
      <legend>{say(question.text)}</legend>
      {question.options.map((text, option) => (
        <button
          key={text.en}
          type="button"
          aria-pressed={guesses.value[index] === option}
          onClick={() => guess(option)}
        >
          {say(text)}
        </button>
      ))}
      <small>{words().hint}</small>
    </fieldset>
  );
}

export function Verdicts({ experiment }: { experiment: Experiment }) {
  return experiment.run.value.chapters.map(({ question }, index) => {
    if (!question) return null;
    const right = question.options[question.right]!;
    const guess = question.options[experiment.guesses.value[index] ?? -1];
    return (
      <div key={question.text.en} class={`lab-verdict ${guess ? (guess === right ? 'good' : 'bad') : ''}`}>
        <b>{say(question.text)}</b>
        {guess && <strong>{guess === right ? words().right : `${words().wrong} ${say(guess)}`}</strong>}
        <p>{say(question.answer)}</p>
      </div>
    );
  });
}
