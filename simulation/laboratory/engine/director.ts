/**
 * The means of a script. A script is a generator that acts, and yields the condition for which it waits. It waits for what
 * happens and takes names and numbers from the run, so it fits every seed.
 */

import { microsecondsOf } from '../../world.ts';
import { type ChapterClaims, type EventClaim, factOf, fits } from '../claims.ts';
import type { LabClientResponse, LabEventOf, NodeState } from '../happening.ts';
import type { BilingualText, ChapterQuiz, StoryChapter } from '../run.ts';
import type { LabAction, LabClientRequest } from '../setup.ts';
import type { Laboratory } from './laboratory.ts';
import { namesOf } from './stage.ts';

export type ScriptSteps<Result = void> = Generator<() => boolean, Result, void>;
export type ScenarioScript = (director: ScenarioDirector) => ScriptSteps;

type InBothLanguages<Words> = Readonly<Record<keyof BilingualText, Words>>;
export type ChapterWords = InBothLanguages<readonly [title: string, text: string]> & ChapterClaims;
export type QuizWords = { readonly right: number } & InBothLanguages<{
  readonly text: string;
  readonly options: readonly string[];
  readonly answer: string;
}>;

type Details<Kind> = Partial<Extract<LabClientRequest, { readonly kind: Kind }>>;

export class ScenarioDirector {
  readonly chapters: StoryChapter[] = [];
  readonly nodes: readonly string[];
  readonly #laboratory: Laboratory;

  constructor(laboratory: Laboratory) {
    this.#laboratory = laboratory;
    this.nodes = namesOf(laboratory.setup, 'node');
  }

  chapter({ en, ko, ...claims }: ChapterWords, quiz?: QuizWords): void {
    this.chapters.push({
      at: this.#laboratory.world.now(),
      title: { en: en[0], ko: ko[0] },
      text: { en: en[1], ko: ko[1] },
      firstEvent: this.#laboratory.history.events.length,
      claims,
      ...(quiz && { question: quizOf(quiz) }),
    });
  }

  /** Returns the id of the happening. */
  act(action: LabAction): number {
    return this.#laboratory.act(action, 'script');
  }

  write(client: string, node: string, value: string, details?: Details<'write'>) {
    return this.answer(this.act({ kind: 'write', client, node, value, ...details }));
  }

  read(client: string, node: string, details?: Details<'read'>) {
    return this.answer(this.act({ kind: 'read', client, node, ...details }));
  }

  /** Waits for the answer to a request, and adds the time that it took. */
  *answer(asked: number): ScriptSteps<LabClientResponse & { readonly ms: number }> {
    const { history } = this.#laboratory;
    yield () => !history.present.waiting.includes(asked);
    const { answer, at } = history.events.findLast(
      (one): one is LabEventOf<'answered'> => one.kind === 'answered' && one.answer.asked === asked,
    )!;
    return { ...answer, ms: Math.round((at - history.events[asked]!.at) / 1_000) };
  }

  /** Lets time pass, by default enough to tell two chapters apart. */
  *rest(ms = 60): ScriptSteps {
    let isOver = false;
    this.#laboratory.world.after(microsecondsOf(ms), () => {
      isOver = true;
    });
    yield () => isOver;
  }

  /** Waits for the next event of this kind. */
  *until(claim: EventClaim): ScriptSteps {
    const { events } = this.#laboratory.history;
    let seen = events.length;
    yield () => {
      const news = events.slice(seen);
      seen = events.length;
      return news.some((one) => fits(claim, factOf(one, events)));
    };
  }

  /** Waits until one of these nodes has such a state, and returns it. */
  *first(among: readonly string[], isWanted: (state: NodeState) => boolean): ScriptSteps<string> {
    const find = () => among.find((name) => isWanted(this.state(name)));
    yield () => find() !== undefined;
    return find()!;
  }

  /** Waits until all these places show the value. */
  *spread(value: string, among = this.nodes, document?: string): ScriptSteps {
    yield () => among.every((name) => this.values(name, document).includes(value));
  }

  hasPersonDone(kind: LabAction['kind']): boolean {
    return this.#laboratory.history.events.some(
      (one) => one.kind === 'acted' && one.by === 'person' && one.action.kind === kind,
    );
  }

  state(name: string): NodeState {
    return this.#laboratory.history.present.nodes[name]!;
  }

  values(name: string, document = this.#laboratory.setup.document): readonly string[] {
    return this.state(name).documents.find(({ id }) => id === document)?.values ?? [];
  }
}

function quizOf({ en, ko, right }: QuizWords): ChapterQuiz {
  return {
    text: { en: en.text, ko: ko.text },
    options: en.options.map((option, index) => ({ en: option, ko: ko.options[index]! })),
    right,
    answer: { en: en.answer, ko: ko.answer },
  };
}
