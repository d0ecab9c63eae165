import type { Fault } from './fault.ts'

const SIM = 'test/campaigns/record-sim.test.ts'
const STORE = 'src/server/records/record-store.test.ts'

/** Faults in the shared records. */
export const RECORD_FAULTS: readonly Fault[] = [
  {
    name: 'write-not-awaited',
    file: 'src/server/records/record-store.ts',
    search: 'this.sharing.push(record),',
    replace: '{ isSaved: false, missing: [] },',
    why: 'A revocation is acknowledged, and ends with its node.',
    tests: [SIM],
  },
  {
    name: 'missing-node-not-named',
    file: 'src/server/records/record-sharing.ts',
    search: 'missing.push({ id, error: describeError(error) })',
    replace: '',
    why: 'The response says that all nodes enforce a write which one lacks.',
    tests: [SIM],
  },
  {
    name: 'no-hand-over',
    file: 'src/server/records/record-store.ts',
    search: 'if (this.isSharing) await this.sharing.handOver()',
    replace: '',
    why: 'Writes from a partition end with the node that stops behind it.',
    tests: [SIM],
  },
  {
    name: 'unsaved-write-acknowledged',
    file: 'src/server/records/record-store.ts',
    search: '!durable && !isSaved',
    replace: 'false',
    why: 'A full disk goes unnoticed until all nodes have stopped.',
    tests: [SIM],
  },
  {
    name: 'failed-save-not-repeated',
    file: 'src/server/records/record-saver.ts',
    search: 'this.isFailing || waitedMs >= ALIVE_MS',
    replace: 'waitedMs >= ALIVE_MS',
    why: 'A disk that was full for a moment lacks records for an hour.',
    tests: [SIM],
  },
  {
    name: 'older-digests-not-pulled',
    file: 'src/server/records/record-sharing.ts',
    search: 'isNewer || count % PATIENCE === 0',
    replace: 'isNewer',
    why: 'After a partition, the side with the newest write never learns of the others.',
    tests: [SIM],
  },
  {
    name: 'version-by-clock-alone',
    file: 'src/server/records/record-set.ts',
    search: 'Math.max(nowMs, this.highestCounter + 1, (previous?.record.counter ?? 0) + 1)',
    replace: 'nowMs',
    why: 'A write on a node whose clock is behind loses against the record that it replaces.',
    tests: [SIM],
  },
  {
    name: 'forgotten-deletion-in-log',
    file: 'src/server/records/record-store.ts',
    search: 'this.set.merge(records, 0, false)',
    replace: 'this.set.merge(records, this.nowMs, false)',
    why: 'A crash and a long stop bring back a deleted tenant.',
    tests: [STORE],
  },
  {
    name: 'absence-forgotten',
    file: 'src/server/records/history.ts',
    search: 'if (nowMs - savedAtMs <= DELETIONS_KEPT_MS) return history',
    replace: 'if (nowMs - savedAtMs <= DELETIONS_KEPT_MS) return { sinceMs: history.sinceMs }',
    why: 'A node that was away for months revives deleted records at its second start.',
    tests: [STORE],
  },
  {
    name: 'new-node-as-witness',
    file: 'src/server/records/history.ts',
    search: 'missed === undefined || witness.sinceMs > missed.fromMs',
    replace: 'missed === undefined',
    why: 'A new node erases all records of a cluster that was off for a month.',
    tests: [STORE],
  },
  {
    name: 'damaged-log-skipped',
    file: 'src/server/records/record-files.ts',
    search: 'json === undefined && index === lines.length - 1',
    replace: 'json === undefined',
    why: 'A node begins without a revocation from the middle of its log.',
    tests: [STORE],
  },
]
