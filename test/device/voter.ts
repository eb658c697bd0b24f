/** A person who counts and edits on one card of a device: in a draft, in a form that keeps its first `seen`, and by plain saves. */

import type { SeededRandom } from '../../simulation/random.ts';
import type { DeviceDatabase } from '../../src/sdk/device/device.ts';

export interface VotedCard {
  readonly votes: number;
  readonly title: string;
  readonly [other: `field${number}`]: boolean;
}

interface VoterOptions {
  /** With more clashes, and acts that end conflicts. */
  readonly isDense: boolean;
  /** The form names only the field that the person has touched. */
  readonly isPartial: boolean;
  /** Somebody else's edit of the card `a` at a node. */
  readonly patch: (change: { increment: { votes: number } } | { set: Partial<VotedCard> }) => Promise<unknown>;
}

/** The card `a` must be on the device, with no votes. */
export async function openVoter(cards: DeviceDatabase<VotedCard>, random: SeededRandom, options: VoterOptions) {
  const { isDense, isPartial, patch } = options;
  const [seen, draft] = [(await cards.get('a'))!, cards.draft('a')];
  await draft.ready;
  const story: unknown[] = [];
  let votes = 0;
  let form: Pick<VotedCard, 'votes'> & Partial<VotedCard> = { votes };

  function change(who: string, card: Pick<VotedCard, 'votes'>): Partial<VotedCard> {
    const step = random.pick([1, 1, -1, 0, 0]);
    const isTitle = random.chance(isDense ? 0.9 : 0.5);
    const other = isTitle ? { title: `${story.length}` } : { [`field${story.length}`]: true };
    votes += step;
    story.push(who, step || other);
    return step ? { votes: card.votes + step } : other;
  }
  async function changeDraft() {
    draft.change(change('draft', draft.value!));
    await draft.flush();
  }
  async function saveForm() {
    const changed = change('form', form);
    form = { ...form, ...changed };
    await cards.save(seen, isPartial ? changed : form);
  }
  async function saveCard() {
    const card = (await cards.get('a'))!;
    await cards.save(card, change('save', card));
  }
  async function editAtNode() {
    const { votes: step = 0, ...set } = change('node', { votes: 0 });
    await patch(step ? { increment: { votes: step } } : { set });
  }
  async function rewriteTitle() {
    story.push('title');
    await cards.save((await cards.get('a'))!, { title: `${story.length}` });
  }
  async function removeSide() {
    const { _conflicts = [], _rev } = (await cards.get('a', { conflicts: true }))!;
    if (_conflicts.length === 0) return;
    story.push('side');
    await cards.remove({ _id: 'a', _rev: random.pick([_rev, ..._conflicts]) });
  }
  async function typeInForm() {
    story.push('typing');
    for (let letter = 0; letter < 40; letter++) {
      form = { ...form, title: `${story.length} ${letter}` };
      await cards.save(seen, form);
    }
  }
  const acts = [changeDraft, saveForm, saveCard, editAtNode];
  if (isDense) acts.push(saveForm, saveForm, editAtNode, rewriteTitle, rewriteTitle, removeSide, typeInForm);

  return {
    story,
    /** The sum of all steps so far. */
    votes: () => votes,
    async actSome() {
      for (let count = random.between(1, isDense ? 8 : 4); count > 0; count--) await random.pick(acts)();
    },
    retryAll: () => Promise.all(cards.sync.refused.map((each) => cards.retry(each))),
    close: () => draft.close(),
  };
}
