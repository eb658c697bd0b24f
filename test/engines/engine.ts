/** What tests can do in each of the three engines of browsers. */

import { type ChildProcess, spawn } from 'node:child_process';

export interface Profile {
  /** The browser keeps its data here, so the next one finds it. */
  readonly directory: string;
  readonly isPrivate?: boolean;
  /** Roughly the room of one origin. */
  readonly quotaBytes?: number;
  /** Only in Firefox: this origin may have no cookies, which takes all storage away from its pages. */
  readonly blockedOrigin?: string;
}

export interface Tab {
  /** These three wait until the page is shown. */
  goto(url: string): Promise<unknown>;
  reload(): Promise<unknown>;
  go(way: 'back' | 'forward'): Promise<unknown>;
  /** Waits for the value of an expression, which must be JSON. */
  evaluate(expression: string): Promise<unknown>;
  /** Types into the element that has the focus. */
  type(text: string): Promise<unknown>;
  close(): Promise<unknown>;
}

export interface Engine {
  newTab(): Promise<Tab>;
  /** Ends the browser at once. No page hears of it. */
  kill(): Promise<void>;
  /** Only in WebKit: ends the process that holds the storage and the connections, as iOS does when memory is short. */
  killNetwork?(): Promise<unknown>;
}

/** A tab's `evaluate` and `type`, from a function that gives the text to which a script's promise resolves. */
export function scripted(run: (script: string) => Promise<string>): Pick<Tab, 'evaluate' | 'type'> {
  async function evaluate(expression: string): Promise<unknown> {
    const { thrown, value } = JSON.parse(
      await run(`(async () => ({ value: await (${expression}) }))()
        .catch((error) => ({ thrown: String(error) })).then(JSON.stringify)`),
    );
    if (thrown !== undefined) throw new Error(`${expression.slice(0, 200)} threw ${thrown}`);
    return value;
  }
  async function type(text: string): Promise<void> {
    for (const letter of text) await evaluate(`document.execCommand('insertText', false, ${JSON.stringify(letter)})`);
  }
  return { evaluate, type };
}

/** The process of a browser, and the commands that it has not answered yet. They fail when it ends. */
export class BrowserProcess {
  readonly child: ChildProcess;
  readonly #ended: Promise<Error>;
  readonly #waiting = new Map<number, (answer: never) => void>();
  #lastId = 0;

  /** @param advice tells a developer what to install */
  constructor(command: readonly [string, ...string[]], env: NodeJS.ProcessEnv, advice: string) {
    this.child = spawn(command[0], command.slice(1), { env: { ...process.env, ...env } });
    let said = '';
    this.child.stderr!.on('data', (chunk) => (said = (said + chunk).slice(-1_000)));
    this.#ended = new Promise((resolve) => {
      const end = (cause: unknown) => resolve(new Error(`${command[0]} ended: ${cause}\n${said}\n${advice}`));
      this.child.once('error', end).once('exit', (code, signal) => end(code ?? signal));
      this.child.stdin!.on('error', end);
    });
  }

  whileAlive<Result>(work: Promise<Result>): Promise<Result> {
    return Promise.race([work, this.#ended.then((error) => Promise.reject(error))]);
  }

  ask<Answer>(send: (id: number) => void): Promise<Answer> {
    const id = ++this.#lastId;
    const answer = new Promise<Answer>((resolve) => this.#waiting.set(id, resolve));
    send(id);
    return this.whileAlive(answer);
  }

  /** Takes an answer, which is JSON with the `id` of its command. */
  readonly hear = (text: unknown): void => {
    const answer = JSON.parse(String(text));
    this.#waiting.get(answer.id)?.(answer as never);
    this.#waiting.delete(answer.id);
  };

  async end(how: () => void): Promise<void> {
    how();
    await this.#ended;
  }
}
