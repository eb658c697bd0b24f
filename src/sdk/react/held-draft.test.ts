import { expect, it, onTestFinished } from 'vitest';
import { memoryStorage, openDevice } from '../device/device.ts';
import { heldDraftOf } from './held-draft.ts';

it('refuses an instance whose getter a change would drop, also before the draft is open', async () => {
  const device = openDevice([], { storage: memoryStorage(), strictJson: true });
  onTestFinished(() => device.close());
  class Form {
    get title() {
      return 'tea';
    }
  }
  const held = heldDraftOf(device.database<{ title: string }>('notes'), 'a');
  expect(() => held.change(new Form())).toThrow('JSON drops "title"');
});
