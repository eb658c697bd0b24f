import { BookOpen } from 'lucide-preact';
import type { BilingualText } from '../../../simulation/laboratory/run.ts';
import { say } from '../experiment/names.ts';
import { terms } from '../experiment/sentences.ts';

/** The place of a scenario in the book. */
export function Topic({ topic }: { topic: BilingualText }) {
  return (
    <small class="lab-topic" title={terms().book}>
      <BookOpen role="img" aria-label={terms().book} /> {say(topic)}
    </small>
  );
}
