/** The hooks with a database of several kinds of document. The compiler runs these cases. */

import { expectTypeOf, it } from 'vitest';
import type { Database, Doc, Query, TercetClient } from '../../src/sdk/client/client.ts';
import type { Device, DeviceDatabase } from '../../src/sdk/device/device.ts';
import {
  useAttachment,
  useDocument,
  useDraft,
  useLive,
  usePresence,
  useShared,
  useSharedText,
  useSync,
  useUser,
} from '../../src/sdk/react/react.ts';

type Card = { type: 'card'; column: string; votes: number };
type Comment = { type: 'comment'; body: string };
type Row = Card | Comment;

it('narrows the rows of a query by their type', () =>
  function useRows(local: DeviceDatabase<Row>, remote: Database<Row>, kept: Query<Row>) {
    const cards = useLive(local, { selector: { type: 'card', column: 'todo' } });
    expectTypeOf(cards.documents).toEqualTypeOf<readonly Doc<Card>[] | undefined>();
    const sorted = useLive(remote, { selector: { type: 'card' }, sort: ['column'] }, { keep: true });
    expectTypeOf(sorted.documents).toEqualTypeOf<readonly Doc<Card>[] | undefined>();
    const comments = useLive(remote, { selector: { type: 'comment', body: { $gt: '' } } });
    expectTypeOf(comments.documents).toEqualTypeOf<readonly Doc<Comment>[] | undefined>();
    expectTypeOf(useLive(local, {}).documents).toEqualTypeOf<readonly Doc<Row>[] | undefined>();
    expectTypeOf(useLive(local, kept).documents).toEqualTypeOf<readonly Doc<Row>[] | undefined>();
    // @ts-expect-error: no kind has this field.
    useLive(local, { selector: { colum: 'todo' } });
    // @ts-expect-error: no kind has this type.
    useLive(local, { selector: { type: 'label' } });
    // @ts-expect-error: votes are numbers.
    useLive(remote, { selector: { type: 'card', votes: 'many' } });
    // @ts-expect-error: no kind has this field.
    useLive(remote, { sort: ['colum'] });
  });

it('gives documents and drafts that their type narrows', () =>
  function useOne(local: DeviceDatabase<Row>, remote: Database<Row>, id: string | undefined) {
    const { document } = useDocument(local, id);
    expectTypeOf(document).toEqualTypeOf<Doc<Row> | undefined>();
    expectTypeOf(useDocument(remote, id).document).toEqualTypeOf<Doc<Row> | undefined>();
    const { change, value } = useDraft(local, 'a');
    if (value?.type === 'card') change({ votes: value.votes + 1 });
    change({ body: 'Yes' });
    // @ts-expect-error: votes are numbers.
    change({ votes: 'many' });
    // @ts-expect-error: only a device has drafts.
    useDraft(remote, 'a');
    return [useAttachment(local, document, 'a'), useAttachment(remote, value, 'a'), useSharedText(local, 'a')];
  });

it('types the status and the presence', () =>
  function useStatus(device: Device, client: TercetClient, local: DeviceDatabase<Row>) {
    expectTypeOf(useSync(local).refused[0]!.document.type).toEqualTypeOf<'card' | 'comment'>();
    expectTypeOf(usePresence(device, local, { card: 'a' })[0]!.state.card).toEqualTypeOf<string | undefined>();
    return [useUser(device), useShared(device), useShared(client, 'board'), usePresence(device, local)];
  });
