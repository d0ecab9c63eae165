import { BaseSequencer, type TestSpecification } from 'vitest/node'

/** The slowest test files. */
const LONG = [
  'guides/operate-pages',
  'fault-injection/connection-endings',
  'fault-injection/cluster-spread',
  'infrastructure/database-sessions',
  'guides/wildcard',
  'consumers/install',
  'consumers/consumers',
  'infrastructure/acme-cluster',
  'infrastructure/acme-orders',
  'guides/pasted-pages',
  'fault-injection/record-crashes',
  'system/http/http-exchanges',
  'fault-injection/cluster-failover',
  'fault-injection/webhooks',
]

/** Starts the longest files first, so that none of them runs alone at the end. */
export class LongFilesFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLong = ({ moduleId }: TestSpecification) =>
      Number(LONG.some((name) => moduleId.endsWith(`/test/${name}.test.ts`)))
    return (await super.sort(files)).sort((a, b) => isLong(b) - isLong(a))
  }
}
