/** A shared board that works offline. board.md says how to run it. */

/// <reference types="vite/client" />
import type { ComponentProps, SubmitEvent } from 'react';
import { createContext, StrictMode, useContext, useEffect, useState } from 'react';
import { createRoot } from 'react-dom/client';
import type { DeviceDatabase, Doc, People, SharedDatabase } from 'tercet/device';
import { openDevice, orderBetween } from 'tercet/device';
import { useLive, usePresence, useShared, useSync, useUser } from 'tercet/react';
import app, { type Card, type Place } from './tercet.config.ts';
import './board.css';

type Cards = readonly Doc<Card>[];
type Undo = { name: string; run: () => Promise<unknown> };

const tercet = openDevice('http://127.0.0.1:5984', { app, strictJson: true });
const columns = ['To do', 'Doing', 'Done'];

/** Runs an action of the person, and shows why it has failed. */
const Attempt = createContext(async (_action: () => unknown) => {});

function App() {
  const user = useUser(tercet);
  const [problem, setProblem] = useState('');
  async function attempt(action: () => unknown) {
    setProblem('');
    try {
      await action();
    } catch (error) {
      setProblem((error as { reason?: string }).reason ?? (error as Error).message);
    }
  }
  return (
    <Attempt value={attempt}>
      <header>
        <h1>Boards</h1>
        {user} {user && <Button run={() => tercet.signOut()}>Sign out</Button>}
      </header>
      <p role="alert">{problem}</p>
      {user && <Boards key={user} />}
      {!user && <p>Sign in to {location.hash ? 'accept your invitation' : 'see your boards'}.</p>}
      <details open={!user}>
        <summary>Account</summary>
        <Form
          actions={{
            'Sign in': (given) => tercet.signIn(given.text, given.password),
            ...(user
              ? { 'Delete account': (given) => tercet.deleteAccount(user, given.password) }
              : { 'Sign up': (given) => tercet.signUp(given.text, given.password) }),
          }}
        >
          <Field key={user} label="Name" autoComplete="username" defaultValue={user} readOnly={Boolean(user)} />
          <Field label="Password" name="password" type="password" autoComplete="current-password" />
        </Form>
      </details>
    </Attempt>
  );
}

function Boards() {
  const { databases, error } = useShared(tercet, 'board');
  const [chosen, choose] = useState('');
  const attempt = useContext(Attempt);
  useEffect(() => {
    function join() {
      const code = location.hash;
      // The code leaves the address at once, so a reload does not use it again.
      history.replaceState(null, '', location.pathname);
      if (code) attempt(async () => choose(await tercet.join(code)));
    }
    join();
    addEventListener('hashchange', join);
    return () => removeEventListener('hashchange', join);
  }, [attempt]);
  async function create(title: string) {
    const name = tercet.newDatabase('board');
    await tercet.database(name).setTitle(title);
    choose(name);
  }
  if (!databases) return <p>{error?.message ?? 'Loading…'}</p>;
  const shown = databases.find(({ name }) => name === chosen) ?? databases[0];
  return (
    <main>
      <nav aria-label="Boards">
        {databases.map(({ name, title = 'Untitled' }) => (
          <Button key={name} aria-pressed={name === shown?.name} run={() => choose(name)}>
            {title}
          </Button>
        ))}
        <Form actions={{ 'New board': ({ text }) => create(text) }}>
          <Field label="Board title" />
        </Form>
      </nav>
      {shown ? <Board key={shown.name} {...shown} /> : <p>Make a board, or ask somebody for an invitation.</p>}
    </main>
  );
}

function Board({ name, right, title = 'Untitled' }: SharedDatabase) {
  const board = tercet.database<Card>(name);
  const { documents: cards = [], error } = useLive(board, { sort: ['place'] });
  const { reason, refused, state, unsent } = useSync(board);
  const others = new Set(usePresence(tercet, board).map(({ user }) => user));
  const [undos, setUndos] = useState<Undo[]>([]);
  const mayWrite = right !== 'read' && right !== 'none';
  const add = (column: string, title: string) =>
    board.add({ title, votes: 0, labels: [], place: endOf(cards, column) });
  const remember = (undo: Undo) => setUndos((all) => [undo, ...all]);
  function undo() {
    setUndos(undos.slice(1));
    return undos[0]?.run();
  }
  return (
    <>
      <header>
        <h2>{right === 'none' ? `You have lost ${title}` : title}</h2>
        {others.size > 0 && <span>Here: {[...others].sort().join(', ')} ·</span>}
        <span role="status">
          {error?.message ?? state}
          {unsent > 0 && `, ${unsent} unsent`}
          {state !== 'offline' && reason && `: ${reason}`}
        </span>
        <Button disabled={!mayWrite || !undos[0]} run={undo}>
          Undo {undos[0]?.name}
        </Button>
      </header>
      {refused.map((each) => (
        <p key={each.rev} role="alert" className="row">
          Not saved: {each.document.title ?? 'a deletion'}. {each.reason}
          {mayWrite && <Button run={() => board.retry(each)}>Send again</Button>}
          <Button run={() => board.dismiss(each)}>Dismiss</Button>
        </p>
      ))}
      <fieldset aria-label="Cards" disabled={!mayWrite}>
        {columns.map((column) => (
          <section key={column} aria-label={column}>
            <h3>{column}</h3>
            <ol>
              {cardsIn(cards, column).map((card) => (
                <CardView key={card._id} {...{ board, card, cards, remember }} />
              ))}
            </ol>
            <Form actions={{ Add: ({ text }) => add(column, text) }}>
              <Field label="New card" />
            </Form>
          </section>
        ))}
      </fieldset>
      {right === 'manage' && <Sharing board={board} />}
      {(right === 'read' || right === 'write') && <Button run={() => board.leave()}>Leave</Button>}
    </>
  );
}

const cardsIn = (cards: Cards, column: string) => cards.filter(({ place }) => place[0] === column);
const endOf = (cards: Cards, column: string): Place => [column, orderBetween(cardsIn(cards, column).at(-1)?.place[1])];

/** Where each arrow leads. A move writes one card, with a key between those of its new neighbours. */
function movesOf(card: Card, cards: Cards) {
  const [column, order] = card.place;
  const orders = cardsIn(cards, column).map(({ place }) => place[1]);
  const at = orders.indexOf(order);
  const between = (above?: string, below?: string): Place => [column, orderBetween(above, below)];
  const [left, right] = [-1, 1].map((step) => columns[columns.indexOf(column) + step]);
  return {
    left: left ? endOf(cards, left) : undefined,
    up: orders[at - 1] ? between(orders[at - 2], orders[at - 1]) : undefined,
    down: orders[at + 1] ? between(orders[at + 1], orders[at + 2]) : undefined,
    right: right ? endOf(cards, right) : undefined,
  };
}

/** A card gets new buttons in another column. This names the one that takes the keyboard's focus there. */
let focusNext = '';

type CardProps = { board: DeviceDatabase<Card>; card: Doc<Card>; cards: Cards; remember(undo: Undo): void };

function CardView({ board, card, cards, remember }: CardProps) {
  /** An undo is one more edit of the present card, so the changes of other people stay. */
  async function edit(name: string, change: (now: Card, isUndo: boolean) => Partial<Card>) {
    const apply = (isUndo: boolean) => board.update(card._id, (now) => now && { ...now, ...change(now, isUndo) });
    await apply(false);
    remember({ name, run: () => apply(true) });
  }
  const vote = () => edit('vote', ({ votes }, isUndo) => ({ votes: votes + (isUndo ? -1 : 1) }));
  const toggle = (label: string) =>
    edit('label', ({ labels }, isUndo) => {
      const rest = labels.filter((each) => each !== label);
      return { labels: card.labels.includes(label) === isUndo ? [...rest, label] : rest };
    });
  function move(way: string, place?: Place) {
    focusNext = `${place} ${way}`;
    return place && edit('move', (_, isUndo) => ({ place: isUndo ? card.place : place }));
  }
  function focus(way: string, button: HTMLElement | null) {
    if (!button || focusNext !== `${card.place} ${way}`) return;
    focusNext = '';
    button.focus();
  }
  const remove = () => board.remove(card).then(() => remember({ name: 'deletion', run: () => board.save(card, {}) }));
  return (
    <li aria-label={card.title}>
      <b>{card.title}</b>
      <div className="row">
        <Button run={vote}>Vote {card.votes}</Button>
        {['bug', 'idea', 'urgent'].map((label) => (
          <Button key={label} aria-pressed={card.labels.includes(label)} run={() => toggle(label)}>
            {label}
          </Button>
        ))}
      </div>
      <div className="row">
        {Object.entries(movesOf(card, cards)).map(([way, place], arrow) => (
          <Button
            key={way}
            ref={(button) => focus(way, button)}
            aria-label={`Move ${way}`}
            aria-disabled={!place}
            run={() => move(way, place)}
          >
            {'←↑↓→'[arrow]}
          </Button>
        ))}
        <Button run={remove}>Delete</Button>
      </div>
    </li>
  );
}

/** These calls need a node. */
function Sharing({ board }: { board: DeviceDatabase<Card> }) {
  const [link, setLink] = useState('');
  const [people, setPeople] = useState<People['people']>([]);
  const showPeople = async () => setPeople((await board.people()).people.filter(({ name }) => name !== tercet.user));
  const invite = async () => setLink(new URL(`#${(await board.invite()).code}`, location.href).href);
  return (
    <footer>
      <Button run={invite}>Invite</Button>
      <Button run={showPeople}>People</Button>
      {people.map(({ name }) => (
        <Button key={name} run={() => board.setRight(name, 'none').then(showPeople)}>
          Remove {name}
        </Button>
      ))}
      <Button run={() => confirm('Delete it for everybody?') && tercet.deleteDatabase(board.name)}>Delete board</Button>
      <output aria-label="Invitation for one person">{link}</output>
    </footer>
  );
}

function Button({ run, ...rest }: ComponentProps<'button'> & { run: () => unknown }) {
  const attempt = useContext(Attempt);
  return <button type="button" onClick={() => attempt(run)} {...rest} />;
}

function Field({ label, ...rest }: ComponentProps<'input'> & { label: string }) {
  return <input name="text" aria-label={label} placeholder={label} required {...rest} />;
}

type Actions = Record<string, (given: { text: string; password: string }) => Promise<unknown>>;

/** Has a button for each action. Enter runs the first one. */
function Form({ actions, children }: ComponentProps<'form'> & { actions: Actions }) {
  const attempt = useContext(Attempt);
  function submit(event: SubmitEvent<HTMLFormElement>) {
    event.preventDefault();
    const form = event.currentTarget;
    const action = actions[event.nativeEvent.submitter?.textContent ?? ''];
    attempt(() => action?.(Object.fromEntries(new FormData(form)) as never).then(() => form.reset()));
  }
  return (
    <form onSubmit={submit}>
      {children}
      {Object.keys(actions).map((name) => (
        <button key={name} type="submit">
          {name}
        </button>
      ))}
    </form>
  );
}

createRoot(document.body.appendChild(document.createElement('div'))).render(
  <StrictMode>
    <App />
  </StrictMode>,
);
