/** Runs a bundle of React Native in a JavaScript engine, and does the work of the native half for it (native-modules.js). */

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

export const inNativeFolder = (path: string) => fileURLToPath(new URL(path, import.meta.url));
export const hermesPlatform = { darwin: 'osx-bin', win32: 'win64-bin' }[process.platform as string] ?? 'linux64-bin';

/** Each evaluates the lines of its input. V8 stands in for the phones' Hermes, which has classes. */
const engines = {
  hermes: [inNativeFolder(`node_modules/hermes-engine-cli/${hermesPlatform}/hermes`), '-w'],
  v8: [
    process.execPath,
    '-e',
    `const context = vm.createContext({ print: console.log, TextEncoder, atob, btoa });
    vm.runInContext('delete Array.prototype.toSorted', context);
    readline.createInterface(process.stdin).on('line', (line) => vm.runInContext(line, context));`,
  ],
} as const;

export type PhoneEngine = keyof typeof engines;

interface NativeRequest {
  readonly id: number;
  readonly method: string;
  readonly url: string;
  readonly headers: [string, string][];
  readonly body: { readonly string?: string; readonly base64?: string };
  readonly responseType: 'base64' | 'blob' | 'text';
  readonly isIncremental: boolean;
  readonly withCredentials: boolean;
}

type EngineMessage =
  | ({ readonly kind: 'request' } & NativeRequest)
  | { readonly kind: 'abort' | 'clear'; readonly id: number }
  | { readonly kind: 'timer'; readonly id: number; readonly ms: number }
  | { readonly kind: 'result'; readonly id: number; readonly value?: unknown; readonly error?: string }
  | { readonly kind: 'fault'; readonly error: string };

export class SimulatedPhone {
  isOnline = true;
  /** Uncaught errors, and what the app has logged as a warning or an error. */
  readonly faults: string[] = [];
  /** The URL of each request so far. */
  readonly urls: string[] = [];
  readonly #process: ChildProcessWithoutNullStreams;
  readonly #exited: Promise<unknown>;
  readonly #requests = new Map<number, AbortController>();
  readonly #timers = new Map<number, NodeJS.Timeout>();
  readonly #steps = new Map<number, (result: { value?: unknown; error?: string }) => void>();
  readonly #heldTimers = new Set<number>();
  #holdsTimers = false;

  constructor(engine: PhoneEngine, scripts: readonly string[]) {
    const [program, ...argv] = engines[engine];
    this.#process = spawn(program, argv);
    this.#exited = once(this.#process, 'close').then(() => {
      for (const end of this.#steps.values()) end({ error: `The engine has ended. ${this.faults.join('\n')}` });
    });
    this.#process.stdin.on('error', (error) => this.#process.killed || this.faults.push(String(error)));
    this.#process.stderr.on('data', (text) => this.faults.push(String(text)));
    createInterface(this.#process.stdout).on('line', (line) => {
      // The prompt of Hermes comes before it.
      const json = /^[>. ]*@(.*\})$/.exec(line)?.[1];
      if (json) this.#handle(JSON.parse(json));
    });
    for (const name of ['old-hermes.js', 'native-modules.js'])
      this.#evaluate('globalThis.eval', readFileSync(inNativeFolder(name), 'utf8'));
    for (const code of scripts) this.#send({ kind: 'script', code });
  }

  /** Calls a step of app.js. */
  async run<Value = unknown>(name: string, ...values: unknown[]): Promise<Value> {
    const id = this.#steps.size;
    const { error, value } = await new Promise<{ value?: unknown; error?: string }>((resolve) => {
      this.#steps.set(id, resolve);
      this.#send({ kind: 'step', id, name, values });
    });
    if (error) throw new Error([error, ...this.faults].join('\n'));
    return value as Value;
  }

  setAppState(state: 'active' | 'background'): void {
    this.#emit('appStateDidChange', { app_state: state });
  }

  goOffline(): void {
    this.isOnline = false;
    for (const request of this.#requests.values()) request.abort();
  }

  /** Timers that are set before the end of `work` do not fire until `releaseTimers`. */
  async holdTimers(work: () => Promise<unknown>): Promise<void> {
    this.#holdsTimers = true;
    for (const id of this.#timers.keys()) this.#heldTimers.add(id);
    await work();
    this.#holdsTimers = false;
  }

  releaseTimers(): void {
    const due = [...this.#heldTimers].filter((id) => !this.#timers.has(id));
    this.#heldTimers.clear();
    for (const id of due) this.#send({ kind: 'timer', id });
  }

  async kill(): Promise<void> {
    this.#process.kill('SIGKILL');
    await this.#exited;
    this.goOffline();
    for (const timer of this.#timers.values()) clearTimeout(timer);
  }

  #handle(message: EngineMessage): void {
    switch (message.kind) {
      case 'request':
        return void this.#request(message);
      case 'abort':
        return this.#requests.get(message.id)?.abort();
      case 'timer':
        return this.#setTimer(message.id, message.ms);
      case 'clear':
        return clearTimeout(this.#timers.get(message.id));
      case 'result':
        return this.#steps.get(message.id)!(message);
      case 'fault':
        return void this.faults.push(message.error);
    }
  }

  #setTimer(id: number, ms: number): void {
    if (this.#holdsTimers) this.#heldTimers.add(id);
    const fire = () => {
      this.#timers.delete(id);
      if (!this.#heldTimers.has(id)) this.#send({ kind: 'timer', id });
    };
    this.#timers.set(id, setTimeout(fire, ms));
  }

  /** Sends the events of Android's NetworkingModule. There is no cookie store. */
  async #request({ body, headers, id, isIncremental, method, responseType, url }: NativeRequest): Promise<void> {
    const stop = new AbortController();
    this.#requests.set(id, stop);
    this.urls.push(url);
    try {
      const content = body.base64 === undefined ? (body.string ?? null) : Buffer.from(body.base64, 'base64');
      if (!this.isOnline) throw new Error('Unable to resolve host');
      if (content !== null && !new Headers(headers).has('content-type')) throw new Error('No content-type header');
      const response = await fetch(url, { method, headers, body: content, signal: stop.signal });
      const joined = [...response.headers.keys()].map((name) => [name, response.headers.get(name)]);
      this.#emit('didReceiveNetworkResponse', [id, response.status, Object.fromEntries(joined), url]);
      const isStreamed = isIncremental && responseType === 'text';
      const decoder = new TextDecoder();
      const chunks: Uint8Array[] = [];
      for await (const chunk of response.body ?? []) {
        chunks.push(chunk);
        if (isStreamed)
          this.#emit('didReceiveNetworkIncrementalData', [id, decoder.decode(chunk, { stream: true }), 0, -1]);
        else if (isIncremental) this.#emit('didReceiveNetworkDataProgress', [id, 0, -1]);
      }
      const whole = Buffer.concat(chunks).toString(responseType === 'text' ? 'utf8' : 'base64');
      if (!isStreamed) this.#emit('didReceiveNetworkData', [id, whole]);
      this.#emit('didCompleteNetworkResponse', [id, null]);
    } catch (error) {
      this.#emit('didCompleteNetworkResponse', [id, String(error)]);
    } finally {
      this.#requests.delete(id);
    }
  }

  #emit(name: string, value: unknown): void {
    this.#send({ kind: 'event', name, value });
  }

  #send(message: object): void {
    this.#evaluate('phone.receive', message);
  }

  #evaluate(callee: string, value: unknown): void {
    const escaped = (letter: string) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`;
    const json = JSON.stringify(value).replace(/[^ -~]/g, escaped);
    if (!this.#process.killed) this.#process.stdin.write(`void ${callee}(${json});\n`);
  }
}
