import type { Answer } from '../parts/answers.ts';
import { shownBytes, shownCount } from '../parts/figures.ts';
import { Listing, type Rows } from '../parts/listing.tsx';
import { linkTo } from '../shell/place.ts';
import type { DatabaseRow, Replication } from './infos.ts';
import { words } from './words.ts';

interface DatabaseTableProps {
  readonly of: Answer<Rows<DatabaseRow>>;
  readonly empty: string;
  /** The page to which a name leads. */
  readonly opens: string;
}

export function DatabaseTable({ opens, ...listing }: DatabaseTableProps) {
  const { name, strategy, size, tabs } = words();
  return (
    <Listing
      {...listing}
      columns={[
        [name],
        [strategy, 'wide-only'],
        [tabs.documents, 'number'],
        [size, 'number wide-only'],
        [tabs.conflicts, 'number'],
      ]}
    >
      {({ key: db, info }) => (
        <tr key={db}>
          <th scope="row">
            <a href={linkTo(opens, { db })}>{db}</a>
            <Title text={info?.title} />
            <Owner name={info?.owner} />
          </th>
          <td class="wide-only">
            <Strategy db={db} replication={info?.replication} />
          </td>
          <td class="number">{shownCount(info?.doc_count)}</td>
          <td class="number wide-only">{info && shownBytes(info.sizes.external)}</td>
          <td class="number">
            {info?.open_conflicts ? (
              <a class="badge warn" href={linkTo('conflicts', { db })}>
                {shownCount(info.open_conflicts)}
              </a>
            ) : (
              <span class="quiet">{shownCount(info?.open_conflicts)}</span>
            )}
          </td>
        </tr>
      )}
    </Listing>
  );
}

/** The text is a user's, so `bdi` keeps its direction from the words around it. */
export function Title({ text }: { readonly text: string | undefined }) {
  if (text === undefined) return null;
  return (
    <small class="owner breaking">
      {words().title}:{' '}
      <b>
        <bdi>{text}</bdi>
      </b>
    </small>
  );
}

export function Owner({ name }: { readonly name: string | undefined }) {
  if (name === undefined) return null;
  return (
    <small class="owner breaking">
      {words().owner}: <b>{name}</b>
    </small>
  );
}

export function Strategy({ db, replication }: { readonly db: string; readonly replication: Replication | undefined }) {
  // During an upgrade each node has a `_replicator` of its own, which is not replicated.
  if (replication === undefined || (db === '_replicator' && replication.strategy !== 'single-leader')) return null;
  const { strategy, ack, resolver, n, r, w } = replication;
  return (
    <span>
      <span class={`badge ${strategy}`}>{words().strategies[strategy]}</span>{' '}
      <small>
        {n === undefined ? (ack ?? words().resolvers[resolver ?? ''] ?? resolver) : `N ${n} · R ${r} · W ${w}`}
      </small>
    </span>
  );
}
