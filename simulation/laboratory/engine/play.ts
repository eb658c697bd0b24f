/** Plays a script together with the actions of a person. */

import { microsecondsOf } from '../../world.ts';
import { limits } from '../limits.ts';
import type { LabRun, ScenarioStory } from '../run.ts';
import type { LabRunChoices, LabSetup, TimedAction } from '../setup.ts';
import { checkChoices } from './check-choices.ts';
import { ScenarioDirector, type ScenarioScript, type ScriptSteps } from './director.ts';
import { quorumWithin } from './faults.ts';
import { clientTimeoutMs, Laboratory, type StageClass } from './laboratory.ts';

/** A person may have prevented the thing for which the script waits. The run then ends after this time. */
const scriptTimeout = microsecondsOf(8_000);
const closingTime = microsecondsOf(150);

export function storyOf(stage: StageClass, setup: LabSetup, script: ScenarioScript): ScenarioStory {
  return { setup, play: (choices) => play(stage, setup, script, choices) };
}

function play(stage: StageClass, written: LabSetup, script: ScenarioScript, choices: LabRunChoices): LabRun {
  checkChoices(written, choices);
  const actions = choices.actions.toSorted((left, right) => left.at - right.at);
  const setup = withLastN(written, actions);
  const laboratory = new Laboratory(setup, choices.seed, stage);
  const { history, world } = laboratory;
  const director = new ScenarioDirector(laboratory);
  const playing = new Playing(laboratory, script(director));
  let trueChapters = setup === written ? undefined : 0;
  for (const { action, at } of actions) {
    playing.runUntil(at);
    trueChapters ??= director.chapters.length;
    if (action.kind === 'leave') playing.leave();
    laboratory.act(action, 'person');
  }
  if (actions.length > 0) playing.runUntil(world.now() + microsecondsOf(laboratory.stage.drainMs));
  playing.finish();
  playing.runUntil(Math.max(world.now() + closingTime, choices.until ?? 0));
  const chapters = director.chapters.slice(0, trueChapters);
  let fingerprint: string | undefined;
  return {
    setup,
    choices,
    events: history.events,
    beginsAt: chapters[0]?.at ?? 0,
    endsAt: world.now(),
    chapters,
    messages: laboratory.stage.messages,
    state: (at) => history.stateAt(at),
    causes: (id) => history.causes(id),
    fingerprint() {
      fingerprint ??= history.fingerprint();
      return fingerprint;
    },
  };
}

function withLastN(setup: LabSetup, actions: readonly TimedAction[]): LabSetup {
  const { quorum } = setup.settings;
  const last = actions.map(({ action }) => action).findLast((action) => action.kind === 'quorum');
  if (quorum === undefined || last === undefined || last.n === quorum.n) return setup;
  return { ...setup, settings: { ...setup.settings, quorum: quorumWithin(last.n, quorum) } };
}

/** Runs the world, and lets the script go on after each event that fulfils its condition. */
class Playing {
  readonly #laboratory: Laboratory;
  readonly #script: ScriptSteps;
  /** Undefined: the script is over. */
  #condition: (() => boolean) | undefined = () => true;
  #waitsSince = 0;

  constructor(laboratory: Laboratory, script: ScriptSteps) {
    this.#laboratory = laboratory;
    this.#script = script;
  }

  runUntil(end: number, isDone = () => false): void {
    const { world } = this.#laboratory;
    world.runUntil(end, () => {
      while (this.#condition?.()) {
        this.#condition = this.#script.next().value ?? undefined;
        this.#waitsSince = world.now();
      }
      return isDone();
    });
  }

  leave(): void {
    this.#condition = undefined;
  }

  /** Runs until the script is over or stuck, and all requests have their answers. */
  finish(): void {
    const { history, world } = this.#laboratory;
    const isOver = () => this.#condition === undefined;
    const deadline = () => Math.min(this.#waitsSince, limits.time) + scriptTimeout;
    while (!isOver() && world.now() < deadline()) this.runUntil(deadline(), isOver);
    this.runUntil(world.now() + microsecondsOf(clientTimeoutMs), () => history.present.waiting.length === 0);
  }
}
