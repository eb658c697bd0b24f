/** A worker that follows a template with `followTemplate`, and the record of what it has finished. */

import { connect } from '../../src/sdk/client/client.ts';
import { followTemplate, type TemplateChange } from '../../src/sdk/worker/worker.ts';
import { credentialsOf, type World } from './world.ts';

type Change = TemplateChange<Record<string, unknown>>;

export class Worker {
  /** `database id rev` for each change after which a loop has asked for the next. */
  readonly done: string[] = [];
  readonly faults: unknown[] = [];
  onChange: (change: Change) => unknown = () => {};
  readonly #world: World;
  readonly #template: string;

  constructor(world: World, template: string) {
    this.#world = world;
    this.#template = template;
  }

  /** @returns a function that ends this loop. A crash leaves the present change unfinished. */
  start(urls: readonly string[], send = this.#world.fetchOf('admin')): (way: 'stop' | 'crash') => Promise<void> {
    const stop = new AbortController();
    let hasCrashed = false;
    const tercet = connect(urls, {
      credentials: credentialsOf('admin'),
      fetch: (url, init) => (hasCrashed ? Promise.reject(new TypeError('crashed')) : send(url, init)),
      onFault: (fault) => this.faults.push(fault),
    });
    const loop = async () => {
      for await (const change of followTemplate(tercet, this.#template, {
        checkpoint: 'notify',
        signal: stop.signal,
      })) {
        await this.onChange(change);
        if (hasCrashed) return;
        this.done.push(`${change.database} ${change.id} ${change.changes[0]!.rev}`);
      }
    };
    const ended = loop().catch(this.#world.fail);
    const end = (way: 'stop' | 'crash') => {
      hasCrashed ||= way === 'crash';
      stop.abort();
      return ended;
    };
    this.#world.endings.close.push(() => end('crash'));
    return end;
  }

  /** Waits until the worker has finished the latest change of each document, deletions too. */
  untilDone(databases: Iterable<string>): Promise<void> {
    return this.#world.eventually('feeds skip nothing', async () => {
      const latest: string[] = [];
      for (const database of databases) {
        const rows: Change[] = (await this.#world.insist('admin', `GET /${database}/_changes`)).json.results;
        for (const { changes, id } of rows)
          if (!id.startsWith('_')) latest.push(`${database} ${id} ${changes[0]!.rev}`);
      }
      const missed = latest.filter((change) => !this.done.includes(change));
      return missed.length === 0 ? undefined : `the worker of ${this.#template} has not finished ${missed}`;
    });
  }
}
