/** A scene whose clients have real sockets to the nodes. Their calls meet the faults of a line, as their requests do. */

import { expect, vi } from 'vitest';
import type { Address, ClientOptions } from '../../src/sdk/client/client.ts';
import { executorOfClient } from '../../src/sdk/client/requests/client-call-executor.ts';
import { CallSocket } from '../../src/sdk/node/call-socket.ts';
import { CallSocketPool } from '../../src/sdk/node/call-socket-pool.ts';
import { SocketRouter } from '../../src/sdk/node/socket-router.ts';
import { FaultyLine, type Order } from './faulty-line.ts';
import { Scene } from './scene.ts';

const { send } = CallSocket.prototype;
const line = new FaultyLine();
const pool = new CallSocketPool({ callsBeforeOpening: 1 });

export class SocketScene extends Scene {
  answeredCalls = 0;

  /** The line stays in front of all sockets until the test ends. */
  static async open(urls: readonly string[]): Promise<SocketScene> {
    await expect.poll(() => urls.filter((url) => !pool.socketAt(url))).toEqual([]);
    const scene = new SocketScene(urls);
    vi.spyOn(CallSocket.prototype, 'send').mockImplementation(async function (this: CallSocket, call, attempt) {
      let answer = undefined as Awaited<ReturnType<typeof send>>;
      const passed = await line.to(async () => {
        answer = (await send.call(this, call, attempt)) ?? 'declined';
        if (answer === 'declined' || !('wholeText' in answer)) return new Response();
        scene.answeredCalls += 1;
        return new Response(answer.wholeText);
      })(`http://localhost${call.url}`);
      // The line has answered in place of the node.
      if (answer === undefined) return passed;
      const wholeText = await passed.text();
      return answer === 'declined' ? answer : { ...answer, wholeText };
    });
    return scene;
  }

  override connect(options: ClientOptions = {}, to?: Address | readonly Address[]) {
    const client = super.connect({ ...options, fetch: line.to(fetch) }, to);
    executorOfClient.get(client)!.transport = new SocketRouter(pool);
    return client;
  }

  override order(order: Order): Promise<unknown> {
    return line.take(order).json();
  }
}
