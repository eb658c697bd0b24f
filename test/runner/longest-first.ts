import { BaseSequencer, type TestSpecification } from 'vitest/node';

/**
 * Starts with what takes longest, so that no core waits at the end for one long file. Vitest knows durations only where it
 * ran before, and otherwise goes by the size of a file, which says little here.
 */
const longest = [
  'test/package/package.test.ts',
  'test/strategies/',
  'test/whole-nodes/whole-nodes.test.ts',
  'test/whole-nodes/canaries/',
  'test/whole-nodes/',
  'test/scenarios/simulation',
  'test/client/suite.test.ts',
  'test/browsers/client.test.ts',
  'test/servers/seaweedfs.test.ts',
  'test/runtimes/',
  'test/native/',
  'test/apps/',
  // It needs the sample and the apps. Beside the first files, it would build both a second time.
  'test/end-to-end/dev.test.ts',
  'test/end-to-end/rolling-upgrade.test.ts',
  'test/end-to-end/stored-data.test.ts',
  'test/console/',
  'test/device/',
  'test/end-to-end/',
  'test/client/',
  'src/server/indexes/index-manager.test.ts',
  'src/core/document/merge/merge-law.test.ts',
  'src/server/functions/design-function-dispatcher.test.ts',
  'test/scenarios/',
  'test/conformance/switching',
  'test/conformance/sharing',
  'test/conformance/many-databases.test.ts',
  'test/conformance/lost-members.test.ts',
  'test/conformance/peer-links.test.ts',
  'test/conformance/',
  'src/replication/log/',
  'src/storage/database/',
  'simulation/',
];

export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    const placeOf = ({ moduleId }: TestSpecification) => {
      const place = longest.findIndex((part) => moduleId.replaceAll('\\', '/').includes(`/${part}`));
      return place < 0 ? longest.length : place;
    };
    return sorted.toSorted((one, other) => placeOf(one) - placeOf(other));
  }
}
