// For `node --require`: counts the bytes allocated on the JavaScript heap between two SIGUSR2
// signals, which Piko itself ignores. Nothing runs outside that interval. `AllocationMeter` sends
// the signals and reads the state file.
const { renameSync, writeFileSync } = require('node:fs')
const path = require('node:path')
const { GCProfiler, getHeapSpaceStatistics, getHeapStatistics } = require('node:v8')

const file = path.join(process.env.ALLOCATION_PROBE_DIR, `${process.pid}.allocation`)
let profiler
let startBytes = 0
let startOldBytes = 0

function start() {
  profiler = new GCProfiler()
  profiler.start()
  startBytes = getHeapStatistics().used_heap_size
  startOldBytes = readOldBytes()
  writeState({ isCounting: true, bytes: 0, oldBytes: 0 })
}

/** The allocated bytes are the growth of the heap plus what each garbage collection freed. */
function stop() {
  let bytes = getHeapStatistics().used_heap_size - startBytes
  let oldBytes = readOldBytes() - startOldBytes
  for (const { beforeGC, afterGC } of profiler.stop().statistics) {
    bytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize
    oldBytes += Math.max(0, getOldBytes(beforeGC) - getOldBytes(afterGC))
  }
  profiler = undefined
  writeState({ isCounting: false, bytes, oldBytes })
}

function readOldBytes() {
  return getHeapSpaceStatistics().find((space) => space.space_name === 'old_space').space_used_size
}

function getOldBytes({ heapSpaceStatistics }) {
  return heapSpaceStatistics.find((space) => space.spaceName === 'old_space').spaceUsedSize
}

function writeState(state) {
  writeFileSync(`${file}.tmp`, JSON.stringify(state))
  renameSync(`${file}.tmp`, file)
}

process.on('SIGUSR2', () => (profiler === undefined ? start() : stop()))
writeState({ isCounting: false, bytes: 0, oldBytes: 0 })
