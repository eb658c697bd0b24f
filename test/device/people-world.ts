/** A cluster with an identity provider and a template for each strategy, and the devices of its people. */

import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { type DeviceOptions, memoryStorage, openDevice, type SharedDatabase } from '../../src/sdk/device/device.ts';
import { testProvider } from '../../src/testing.ts';
import { admin } from '../client/scene.ts';
import { eventually } from '../conformance/replication-world.ts';
import { freePorts } from '../network/ports.ts';
import type { Note } from './world.ts';

export const layouts = {
  'without regions': [undefined, undefined, undefined],
  'in two regions': ['a', 'a', 'b'],
};

type Send = (url: string, init: RequestInit) => Promise<Response>;

const provider = testProvider();
export const { tokenFor } = provider;
export const endedToken = (subject: string) => tokenFor(subject, [], { exp: Date.now() / 1_000 - 3_600 });

let people = 0;
/** Each test has people of its own, because nodes limit the changes of one person. */
export const newcomer = () => `p${++people}`;

export class PeopleWorld {
  nodes: TercetNode[] = [];
  urls: string[] = [];

  /** @param regions the region of each node */
  constructor(regions: readonly (string | undefined)[]) {
    beforeAll(async () => {
      this.urls = (await freePorts(regions.length)).map((port) => `http://127.0.0.1:${port}`);
      const common = {
        peers: Object.fromEntries(this.urls.map((url, at) => [`n${at}`, url])),
        admins: { [admin.name]: admin.password },
        providers: provider.providers,
        secret: randomUUID(),
        corsOrigins: ['loopback'],
        signUp: true,
        logLevel: 'silent',
        memory: true,
      } as const;
      for (const [at, region] of regions.entries())
        this.nodes.push(
          await openNode({
            ...common,
            passwordIterations: 10,
            ...(region && { region }),
            name: `n${at}`,
            listen: new URL(this.urls[at]!).host,
          }),
        );
      for (const node of this.nodes)
        await eventually(async () => (await node.fetch('/readyz')).ok, 'the node is ready');
      await this.root.createDatabase('_templates');
      for (const strategy of replicationStrategyNames)
        await this.template(strategy, {
          replication: { strategy, ...(strategy !== 'single-leader' && { resolver: 'merge' }) },
        });
    });
    afterAll(() => Promise.all(this.nodes.map((node) => node.close())));
  }

  get root() {
    return connect(this.urls, { credentials: admin });
  }

  /** Writes a template, or deletes it. It returns when all nodes know that. */
  async template(name: string, fields: object | undefined): Promise<void> {
    const id = `_design/${name}`;
    await this.root.database('_templates').update(id, () => ({ ...(fields ?? { _deleted: true }) }));
    for (const url of this.urls) await connect(url, { credentials: admin }).database('_templates').get(id);
  }

  /** Returns when all nodes know the same rights of a database. An edit counts by the rights that its node knows. */
  async rightsSpread(name: string): Promise<void> {
    const peopleAt = (url: string) => connect(url, { credentials: admin }).database(name).people();
    const versions = async () =>
      new Set(await Promise.all(this.urls.map(async (url) => JSON.stringify(await peopleAt(url)))));
    await expect.poll(async () => (await versions()).size).toBe(1);
  }

  client(subject: string, roles: readonly string[] = []) {
    return connect(this.urls, { token: () => tokenFor(subject, roles) });
  }

  /** A database of a new person, which the guest has joined at another device. */
  async hosted(template: string, guest: string) {
    const host = this.client(newcomer());
    const notes = host.database<Note>(await host.newDatabase(template));
    await this.client(guest).join((await notes.invite()).code);
    return { host, notes, name: notes.name };
  }

  /** A device that is not signed in yet. `line.send` stands between it and the nodes. @param at the node that it asks first */
  device(subject: string, { at = 0, ...options }: DeviceOptions & { readonly at?: number } = {}) {
    const { storage = memoryStorage() } = options;
    let network = new AbortController();
    const line: { send: Send; readonly requests: string[] } = { send: fetch, requests: [] };
    const device = openDevice([...this.urls.slice(at), ...this.urls.slice(0, at)], {
      token: () => tokenFor(subject),
      async fetch(url, init = {}) {
        if (network.signal.aborted) throw new TypeError('no network');
        line.requests.push(`${init.method} ${new URL(String(url)).pathname}`);
        const signal = AbortSignal.any([network.signal, ...(init.signal ? [init.signal] : [])]);
        return line.send(String(url), { ...init, signal });
      },
      ...options,
      storage,
    });
    onTestFinished(() => device.close());
    return {
      device,
      line,
      storage,
      subject,
      name: `test:${subject}`,
      goOffline: () => network.abort(new TypeError('no network')),
      goOnline() {
        if (network.signal.aborted) network = new AbortController();
      },
      /** Follows the person's list from now on, and gives its latest state as rights by name. */
      follow(template?: string) {
        const lists: (readonly SharedDatabase[])[] = [];
        void (async () => {
          for await (const list of device.shared(template)) lists.push(list);
        })();
        const latest = () =>
          lists.length === 0
            ? undefined
            : Object.fromEntries(lists.at(-1)!.map((each) => [each.name, each.isPending ? 'pending' : each.right]));
        return { lists, latest, shows: (rights: object) => expect.poll(latest).toEqual(rights) };
      },
    };
  }

  async phone(subject = newcomer(), options: Parameters<PeopleWorld['device']>[1] = {}) {
    const phone = this.device(subject, options);
    await phone.device.signIn();
    return phone;
  }
}

/** A promise that a test resolves. */
export function gate(): { readonly passed: Promise<void>; open(): void } {
  let open = () => {};
  const passed = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { passed, open };
}
