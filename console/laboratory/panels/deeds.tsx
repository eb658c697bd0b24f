/** The person's own actions. Each can be taken back. */

import { Undo2 } from 'lucide-preact';
import { dictionary } from '../../../examples/shared/language.ts';
import type { Experiment } from '../experiment/experiment.ts';
import { nameOf } from '../experiment/names.ts';
import { actionText, placeOf } from '../experiment/sentences.ts';
import { IconButton } from '../theatre/icon-button.tsx';
import { clockText } from '../theatre/transport.tsx';

const words = dictionary({
  en: {
    title: 'Your own experiment',
    about: 'Press Play to see what follows.',
    undo: 'Undo',
    back: 'Back to the story',
  },
  ko: {
    title: '내가 한 조작',
    about: '재생을 눌러 어떻게 되는지 보세요.',
    undo: '되돌리기',
    back: '이야기로 돌아가기',
  },
});

export function Deeds({ experiment }: { experiment: Experiment }) {
  const { player } = experiment;
  const { actions } = experiment.run.value.choices;
  return (
    <section class="lab-deeds" aria-label={words().title}>
      <h2>{words().title}</h2>
      <p>{words().about}</p>
      <ol>
        {actions.map((deed) => {
          const text = `${nameOf(placeOf(deed.action) ?? '')} ${actionText(deed.action)}`;
          return (
            <li key={deed}>
              <button type="button" class="plain lab-event" onClick={() => player.seek(deed.at)}>
                <small>{clockText(player, deed.at)}</small> <span>{text}</span>
              </button>
              <IconButton icon={Undo2} label={`${words().undo}: ${text}`} onClick={() => experiment.undo([deed])} />
            </li>
          );
        })}
      </ol>
      <button type="button" onClick={() => experiment.undo(actions)}>
        {words().back}
      </button>
    </section>
  );
}
