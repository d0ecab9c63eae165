import { once } from 'node:events'
import { Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { ProcessMemory, SAMPLE_INTERVAL_MS } from './process-memory.ts'
import { ResponseMemory } from './response-memory.ts'

const MIB = 2 ** 20

/** An agent with 256 MiB, of which it uses `state.usedMib`. */
function createAgent({ canSetBuffers }) {
  const state = { usedMib: 100, smallCount: 0 }
  const memory = new ProcessMemory(256 * MIB)
  const sample = { limitBytes: 256 * MIB, socketBytes: 0, heapUsage: 0 }
  memory.runtime = {
    measure: () => ({ ...sample, privateBytes: state.usedMib * MIB }),
    reclaim: () => true,
  }
  if (canSetBuffers)
    memory.sockets = { openWithSmallBuffer: () => (state.smallCount += 1), enlarge() {} }
  const responses = new ResponseMemory(memory)
  const sockets = []
  /** Sends requests, each on a new socket, until one has to wait. */
  const fill = (isTls = false) => {
    const releases = []
    for (let release; (release = responses.tryReserve(isTls)) !== undefined;) {
      releases.push(release)
      sockets.push(new Socket())
      responses.prepareSocket(sockets.at(-1), 4)
    }
    return releases
  }
  return { state, memory, responses, sockets, fill }
}

describe('ResponseMemory', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }))
  afterEach(() => void vi.useRealTimers())

  test.each([
    { canSetBuffers: true, isTls: false, awaitedCount: 4_660 },
    { canSetBuffers: true, isTls: true, awaitedCount: 777 },
    { canSetBuffers: false, isTls: false, awaitedCount: 395 },
  ])('awaits as many responses as fit below the refuse mark: %o', (row) => {
    expect(createAgent(row).fill(row.isTls)).toHaveLength(row.awaitedCount)
  })

  test('a few requests start even in a full agent', () => {
    const agent = createAgent({ canSetBuffers: true })
    agent.state.usedMib = 220
    expect(agent.fill()).toHaveLength(256)
  })

  test('only the first sockets get ordinary buffers, until one of them closes', async () => {
    const { state, responses, sockets, fill } = createAgent({ canSetBuffers: true })
    fill()
    expect(sockets.length - state.smallCount).toBe(128)
    await once(sockets[0].destroy(), 'close')
    state.smallCount = 0
    for (const _ of ['ordinary', 'small']) responses.prepareSocket(new Socket(), 4)
    expect(state.smallCount).toBe(1)
  })

  test('small buffers are enlarged only while all could fill up', () => {
    const { responses, sockets, fill } = createAgent({ canSetBuffers: true })
    const releases = fill()
    expect(responses.tryEnlarge(sockets.at(-1))).toBe(false)
    for (const release of releases) release()
    expect(sockets.slice(128).filter((socket) => responses.tryEnlarge(socket))).toHaveLength(189)
  })

  test('waiting clients take turns, and a cancelled request never starts', () => {
    const { responses, fill } = createAgent({ canSetBuffers: false })
    const releases = fill()
    const started = []
    const cancels = ['a1', 'a2', 'a3', 'b1', 'c1'].map((name) =>
      responses.enqueue(name[0], false, () => started.push(name)),
    )
    cancels[4]()
    for (const release of releases.splice(0, 3)) release()
    expect(responses.tryReserve(false)).toBeUndefined()
    vi.advanceTimersByTime(SAMPLE_INTERVAL_MS.min)
    expect(started).toEqual(['a1', 'b1', 'a2'])
    cancels[0]()
    vi.advanceTimersByTime(SAMPLE_INTERVAL_MS.min)
    expect(started).toEqual(['a1', 'b1', 'a2', 'a3'])
  })

  test('a request keeps waiting while the answered responses fill the memory', () => {
    const { state, responses, fill } = createAgent({ canSetBuffers: false })
    const start = vi.fn()
    const releases = fill()
    responses.enqueue('a', false, start)
    for (const release of releases.splice(0, 300)) release()
    state.usedMib = 200
    vi.advanceTimersByTime(SAMPLE_INTERVAL_MS.min)
    expect(start).not.toHaveBeenCalled()
  })
})
