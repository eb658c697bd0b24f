/**
 * A run is a value: a story and a person's choices give it whole. Going back in time looks a state up. Acting, also in the past,
 * plays the story again with one more action, and everything before that action stays equal.
 */

import type { ChapterClaims } from './claims.ts';
import type { LabClientResponse, LabEvent, NodeState } from './happening.ts';
import type { LabQuorum, LabRunChoices, LabSetup } from './setup.ts';

export interface BilingualText {
  readonly en: string;
  readonly ko: string;
}

/** The part of a scenario that a list shows, without loading it. */
export interface ScenarioListing {
  readonly id: string;
  readonly group: LabSetup['strategy'] | 'all';
  readonly title: BilingualText;
  readonly summary: BilingualText;
  /** Its topic in the chapter on replication of *Designing Data-Intensive Applications*. Absent: the chapter has none. */
  readonly topic?: BilingualText;
}

export interface Scenario extends ScenarioListing {
  /** Usually one. Several stories show the same incident under different strategies or settings. */
  readonly stories: readonly ScenarioStory[];
}

export interface ScenarioStory {
  /** Distinguishes the stories of one scenario. */
  readonly label?: BilingualText;
  readonly setup: LabSetup;
  /** Throws a `LaboratoryError` if the choices do not fit the setup or exceed a limit. */
  readonly play: (choices: LabRunChoices) => LabRun;
  /** Counts stale reads with this quorum, in a run of its own. Each step adds some reads and takes a few milliseconds. */
  readonly survey?: (quorum: LabQuorum, seed: number) => Iterable<StaleReadSurvey>;
}

export interface StaleReadSurvey {
  readonly reads: number;
  readonly readsMax: number;
  readonly stale: number;
  /** Mean times until the answer. */
  readonly readMs: number;
  readonly writeMs: number;
}

export interface LabRun {
  readonly setup: LabSetup;
  readonly choices: LabRunChoices;
  readonly events: readonly LabEvent[];
  /** The time of the first chapter. The events before it only prepare the story, such as the first election. */
  readonly beginsAt: number;
  readonly endsAt: number;
  /** The chapters that began before the first action of the person. Later ones might be untrue. */
  readonly chapters: readonly StoryChapter[];
  /** For each `Said.kind`: a label of a word or two, and the reason for sending such a message. */
  readonly messages: Readonly<Record<string, MessageWords>>;
  /** The state after everything that happened until this time. */
  state(at: number): ClusterState;
  /** The happening with this id, then its cause, and so on. */
  causes(id: number): readonly LabEvent[];
  /** A digest of all events with their contents. */
  fingerprint(): string;
}

export interface MessageWords {
  readonly label: BilingualText;
  readonly why: BilingualText;
}

export interface StoryChapter {
  readonly at: number;
  readonly title: BilingualText;
  readonly text: BilingualText;
  /** Playing stops here. The following chapters show the answer. */
  readonly question?: ChapterQuiz;
  /** The id of the first happening after the chapter began. */
  readonly firstEvent: number;
  readonly claims: ChapterClaims;
}

export interface ChapterQuiz {
  readonly text: BilingualText;
  readonly options: readonly BilingualText[];
  /** The index of the right option. */
  readonly right: number;
  readonly answer: BilingualText;
}

export interface ClusterState {
  /** Nodes and phones. `event` is the id of the happening that brought the state or the answer. */
  readonly nodes: Readonly<Record<string, NodeState & { readonly event: number }>>;
  /** The last answer of each client. */
  readonly answers: Readonly<Record<string, LabClientResponse & { readonly event: number }>>;
  /** The ids of the requests that have no answer yet. */
  readonly waiting: readonly number[];
  /** A line that is cut both ways stands here twice. */
  readonly cuts: readonly { readonly from: string; readonly to: string }[];
  readonly slowMs: Readonly<Record<string, number>>;
  readonly skews: Readonly<Record<string, { readonly ms: number; readonly percent: number }>>;
  readonly quorum?: LabQuorum;
}
