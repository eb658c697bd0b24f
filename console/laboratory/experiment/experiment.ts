/** One open story: its run, the person's actions and guesses, and the link that holds them. */

import { batch, computed, type Signal, signal } from '@preact/signals';
import { checkWhole, LaboratoryError, limits } from '../../../simulation/laboratory/limits.ts';
import { type LabRunLink, renderLink } from '../../../simulation/laboratory/link.ts';
import type { BilingualText, LabRun, Scenario, ScenarioStory } from '../../../simulation/laboratory/run.ts';
import type { LabAction, LabQuorum, LabRunChoices, TimedAction } from '../../../simulation/laboratory/setup.ts';
import { countUpTo } from '../../diagram/scale.ts';
import { Player, type Stop } from '../theatre/player.ts';
import { coloursOf } from './colours.ts';
import { chartOf } from './run-chart.ts';

const readingMsPerLetter = 40;
const extension = 2_000_000;

const otherVersion: BilingualText = {
  en: 'This run differs from the one in the link. Another version of Tercet made the link, or somebody edited it.',
  ko: '링크에 담긴 실행과 결과가 다릅니다. 다른 버전의 Tercet에서 만들었거나 내용을 고친 링크입니다.',
};

export class Experiment {
  readonly scenario: Scenario;
  readonly story: ScenarioStory;
  readonly run: Signal<LabRun>;
  readonly player: Player;
  readonly colours = computed(() => coloursOf(this.run.value));
  readonly panel = signal<'story' | 'act' | 'why'>('story');
  /** The chosen option, by the index of the chapter that asks. */
  readonly predictions = signal<Readonly<Record<number, number>>>({});
  readonly warning = signal<BilingualText | undefined>(undefined);
  readonly #fingerprint = computed(() => this.run.value.fingerprint());
  readonly #changes = computed(() =>
    this.run.value.events.filter(({ kind }) => ['changed', 'acted', 'answered'].includes(kind)),
  );
  readonly #changedAt = computed(() => {
    const changes = this.#changes.value;
    return changes[countUpTo(changes, this.player.time.value, ({ at }) => at) - 1]?.at ?? 0;
  });
  /** Stays the same object while only messages move, so that no figure is drawn again. */
  readonly state = computed(() => this.run.value.state(this.#changedAt.value));

  constructor(scenario: Scenario, link: LabRunLink) {
    const { scenario: _, story, at, fingerprint, ...choices } = link;
    this.scenario = scenario;
    this.story = scenario.stories[checkWhole('story', story, 0, scenario.stories.length - 1)]!;
    this.run = signal(this.story.play(choices));

    this.player = new Player(
      computed(() => chartOf(this.run.value, this.colours.value)),
      computed(() => this.#stops()),
    );
    this.player.seek(at ?? 0);
    if (fingerprint !== undefined && fingerprint !== this.#fingerprint.value) this.warning.value = otherVersion;
  }

  /** Acts at the moment that the page shows. Time stays as it was, running or stopped, so several actions can share a moment. */
  act(action: LabAction, replaces: (earlier: LabAction) => boolean = () => false): void {
    const wasPlaying = this.player.isPlaying.value;
    this.player.pause();
    const at = this.player.time.value;
    const others = this.run.value.choices.actions.filter((other) => other.at !== at || !replaces(other.action));
    this.#replay({ actions: [...others, { at, action }].sort((left, right) => left.at - right.at) });
    if (wasPlaying) this.player.play('end');
  }

  setQuorum({ n, r, w }: LabQuorum): void {
    // All steps of one drag then fall on one moment, and count as one action.
    this.player.pause();
    this.act({ kind: 'quorum', n, r: Math.min(r, n), w: Math.min(w, n) }, ({ kind }) => kind === 'quorum');
  }

  undo(actions: readonly TimedAction[]): void {
    this.#replay({ actions: this.run.value.choices.actions.filter((action) => !actions.includes(action)) });
  }

  extend(): void {
    this.#replay({ until: Math.min(limits.time, this.run.value.endsAt + extension) });
    this.player.play('end');
  }

  explain(id: number): void {
    this.player.choose(id);
    this.panel.value = 'why';
  }

  /** The whole run, with this moment and the chosen event. */
  hash(): string {
    const { time, chosen } = this.player;
    const hash = this.freshHash({
      ...this.run.value.choices,
      at: time.value,
      fingerprint: this.#fingerprint.value,
    });
    return chosen.value === undefined ? hash : `${hash}&why=${chosen.value}`;
  }

  /** This story from its beginning and without actions, unless the changes say otherwise. */
  freshHash(changes: Partial<LabRunLink>): string {
    const { id, stories } = this.scenario;
    const { seed } = this.run.value.choices;
    return `#${renderLink({ scenario: id, story: stories.indexOf(this.story), seed, actions: [], ...changes })}`;
  }

  #replay(changes: Partial<LabRunChoices>): void {
    try {
      const run = this.story.play({ ...this.run.value.choices, ...changes });
      batch(() => {
        this.run.value = run;
        this.warning.value = undefined;
        this.player.chosen.value = undefined;
        this.player.pause();
      });
    } catch (error) {
      if (!(error instanceof LaboratoryError)) throw error;
      this.warning.value = error.text;
    }
  }

  #stops(): Stop[] {
    let at = -1;
    const { chapters, choices } = this.run.value;
    return chapters.map((chapter, index) => {
      // Each of two chapters that begin together needs a moment in which it is shown.
      at = Math.max(at + 1, chapter.at);
      const isOpen = this.predictions.value[index] === undefined && choices.actions.length === 0;
      if (chapter.question && isOpen) return { at, restMs: Infinity };
      // The last messages land while the person reads the last chapter.
      const isLast = index === chapters.length - 1 && choices.actions.length === 0;
      return { at, restMs: isLast ? 0 : chapter.text.en.length * readingMsPerLetter };
    });
  }
}
