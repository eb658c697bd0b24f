/** The WebSockets of the typed clients. They run over the nodes' network, so a cut silences them, and a kill breaks them. */

import { executorOfClient } from '../../src/sdk/client/requests/client-call-executor.ts';
import { CallSocketPool } from '../../src/sdk/node/call-socket-pool.ts';
import { SocketRouter } from '../../src/sdk/node/socket-router.ts';
import type { Person, World } from './world.ts';

/** Lower seeds use only HTTP, because the plans of findings and planted bugs depend on its timing. */
export const firstSeedWithSockets = 65_000;

/** Most clients make only two calls, so all of them share one router. */
export class ClientSockets extends SocketRouter {
  readonly #world: World;
  readonly #pool: CallSocketPool;
  #clients = 0;

  constructor(world: World) {
    const ending = new AbortController();
    const { agent } = world.network.attach('clients.test', ending.signal);
    const pool = new CallSocketPool({ callsBeforeOpening: 1, agent });
    super(pool);
    this.#world = world;
    this.#pool = pool;
    world.endings.close.push(() => ending.abort());
  }

  /** Every second client takes the offer. */
  offerTo(client: object): void {
    for (const url of this.#world.cluster.urls) this.#pool.socketAt(url);
    if (++this.#clients % 2 === 0) executorOfClient.get(client)!.transport = this;
  }

  override async send(...given: Parameters<SocketRouter['send']>) {
    const [, { baseUrl }, , { headers, method, url }] = given;
    const who = atob(headers.authorization!.replace('Basic ', '')).split(':')[0] as Person;
    const judge = this.#world.watchRequest(who, method, baseUrl + url);
    const answer = await super.send(...given);
    // The person's `fetch` has judged any other answer.
    if ('wholeText' in answer) {
      this.#world.say(`${who} gets ${answer.status} over a socket for ${method} ${baseUrl}${url}`);
      judge(answer, answer.wholeText);
    }
    return answer;
  }
}
