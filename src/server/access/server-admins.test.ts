import { expect, test, vi } from 'vitest';
import { failure } from '../../core/errors/errors.ts';
import type { ConfigSections } from '../../replication/services/node-services.ts';
import type { DynamicClusterConfig } from './dynamic-settings.ts';
import { hashPassword, verifyPassword } from './password.ts';
import { openServerAdmins } from './server-admins.ts';

/** The settings that all nodes of a cluster share. */
function sharedSettings(): Pick<DynamicClusterConfig, 'sections' | 'write'> {
  let sections: ConfigSections = new Map();
  return {
    sections: () => sections,
    async write(values) {
      const changed = new Map([...sections].map(([name, section]) => [name, new Map(section)]));
      for (const { section, name, value } of values) {
        if (!changed.has(section)) changed.set(section, new Map());
        if (value === undefined) changed.get(section)?.delete(name);
        else changed.get(section)?.set(name, value);
      }
      sections = changed;
    },
  };
}

async function start(settings: ReturnType<typeof sharedSettings>, password: string) {
  const notifyOperator = vi.fn<(text: string) => void>();
  const admins = await openServerAdmins({
    admins: new Map([['anna', password]]),
    settings,
    notifyOperator,
    loginKeys: ['for tests'],
    hash: (text) => hashPassword(text, 10),
  });
  const takes = async (text: string) => {
    const account = admins.find('anna');
    return account !== undefined && (await verifyPassword(text, account.hash));
  };
  return { admins, takes, tell: notifyOperator };
}

test('a password that was written replaces that of --admin, also after a restart, and the log says so', async () => {
  const settings = sharedSettings();
  const first = await start(settings, 'by option');
  await first.admins.write('anna', 'written');
  expect([await first.takes('written'), await first.takes('by option')]).toEqual([true, false]);
  const again = await start(settings, 'by option');
  expect([await again.takes('written'), await again.takes('by option')]).toEqual([true, false]);
  expect(again.tell).toHaveBeenCalledWith(expect.stringContaining('written over HTTP, not that of --admin'));
});

test('a node that is started with another password than the one replaced takes that', async () => {
  const settings = sharedSettings();
  await (await start(settings, 'by option')).admins.write('anna', 'written');
  const later = await start(settings, 'newer');
  expect([await later.takes('newer'), await later.takes('written')]).toEqual([true, false]);
  expect(later.tell).toHaveBeenCalledWith(expect.stringContaining('is that of --admin, which is newer'));
  await later.admins.write('anna', 'newest');
  expect(await later.takes('newest')).toBe(true);
});

test('an admin who was written first and named by --admin later has the password of the option', async () => {
  const settings = sharedSettings();
  const { admins } = await start(settings, 'x');
  await admins.write('bela', 'written');
  const hash = (text: string) => hashPassword(text, 10);
  const loginKeys = ['for tests'];
  const named = await openServerAdmins({ admins: new Map([['bela', 'option']]), settings, loginKeys, hash });
  expect(await verifyPassword('option', named.find('bela')!.hash)).toBe(true);
});

test('a node starts without the settings, lets nobody in, and has them as soon as they can be read', async () => {
  const settings = sharedSettings();
  await (await start(settings, 'by option')).admins.write('anna', 'written');
  const { sections } = settings;
  const unreadable = vi.spyOn(settings, 'sections').mockImplementation(() => {
    throw failure('damaged_data');
  });
  const again = await start(settings, 'by option');
  await expect(again.takes('by option')).rejects.toMatchObject({ code: 'damaged_data' });
  unreadable.mockImplementation(sections);
  expect([await again.takes('written'), await again.takes('by option')]).toEqual([true, false]);
});

test('writing the password that holds changes nothing', async () => {
  const settings = sharedSettings();
  await (await start(settings, 'same')).admins.write('anna', 'same');
  expect(settings.sections().size).toBe(0);
});
