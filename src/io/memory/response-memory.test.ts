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
  /** Sends requests to one service, each on a new socket, until one has to wait. */
  const fill = (isTls = false) => {
    const service = { isTls, awaitedCount: 0 }
    const releases = []
    while (responses.mayStart(service)) {
      const isSmall = responses.needsSmallBuffer
      releases.push(responses.reserve(service, isSmall))
      sockets.push(new Socket())
      responses.prepareSocket(sockets.at(-1), 4, isSmall)
    }
    return releases
  }
  const busyService = { isTls: false, awaitedCount: 100 }
  /** `onStart` gets the function that releases the request's reservation. */
  const enqueue = (client, onStart, { service = busyService, bodyBytes = 0 } = {}) =>
    responses.enqueue({
      service,
      client,
      bodyBytes,
      start: () => onStart(responses.reserve(service, false)),
    })
  return { state, memory, responses, sockets, fill, enqueue }
}

describe('ResponseMemory', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }))
  afterEach(() => void vi.useRealTimers())

  test.each([
    { canSetBuffers: true, isTls: false, awaitedCount: 4_788 },
    { canSetBuffers: true, isTls: true, awaitedCount: 905 },
    { canSetBuffers: false, isTls: false, awaitedCount: 420 },
  ])('awaits as many responses as fit below the refuse mark: %o', (row) => {
    expect(createAgent(row).fill(row.isTls)).toHaveLength(row.awaitedCount)
  })

  test('a few requests start even in a full agent', () => {
    const agent = createAgent({ canSetBuffers: true })
    agent.state.usedMib = 240
    expect(agent.fill()).toHaveLength(16)
  })

  test("one service's long polls leave room for a few requests to another", () => {
    const { state, memory, fill } = createAgent({ canSetBuffers: false })
    fill()
    expect(fill()).toHaveLength(4)
    // Stalled uploads fill the memory while they hold their reservations.
    state.usedMib = 210
    memory.expireSample()
    expect(fill()).toHaveLength(4)
  })

  test('many services together exceed the refuse mark by at most a sixteenth of the memory', () => {
    const { fill } = createAgent({ canSetBuffers: false })
    fill()
    const releases = Array.from({ length: 100 }, () => fill()).flat()
    expect(releases).toHaveLength(64)
    releases[0]()
    expect(fill()).toHaveLength(1)
  })

  test('only the first sockets get ordinary buffers, until one of them closes', async () => {
    const { state, responses, sockets, fill } = createAgent({ canSetBuffers: true })
    for (const release of fill()) release()
    expect(sockets.length - state.smallCount).toBe(128)
    expect(responses.needsSmallBuffer).toBe(true)
    await once(sockets[0].destroy(), 'close')
    expect(responses.needsSmallBuffer).toBe(false)
  })

  test('small buffers are enlarged in steps, while the measured memory has room', () => {
    const { state, memory, responses, sockets, fill } = createAgent({ canSetBuffers: true })
    const releases = fill()
    const enlargeAll = () => sockets.splice(-1_000).filter((each) => responses.tryEnlarge(each))
    expect(enlargeAll()).toHaveLength(0)
    for (const release of releases) release()
    expect(enlargeAll()).toHaveLength(317)
    vi.advanceTimersByTime(SAMPLE_INTERVAL_MS.max)
    expect(enlargeAll()).toHaveLength(317)
    vi.advanceTimersByTime(SAMPLE_INTERVAL_MS.max)
    state.usedMib = 180
    memory.expireSample()
    expect(enlargeAll()).toHaveLength(0)
  })

  test('waiting clients take turns, and a cancelled request never starts', () => {
    const { fill, enqueue } = createAgent({ canSetBuffers: false })
    const releases = fill()
    const started = []
    const cancels = ['a1', 'a2', 'a3', 'b1', 'c1'].map((name) =>
      enqueue(name[0], () => started.push(name)),
    )
    cancels[4]()
    for (const release of releases.splice(0, 3)) release()
    vi.advanceTimersByTime(SAMPLE_INTERVAL_MS.min)
    expect(started).toEqual(['a1', 'b1', 'a2'])
    releases[0]()
    vi.advanceTimersByTime(SAMPLE_INTERVAL_MS.min)
    expect(started).toEqual(['a1', 'b1', 'a2', 'a3'])
  })

  test("a service's waiting requests move up as its own are answered, beside long polls", () => {
    const { fill, enqueue } = createAgent({ canSetBuffers: false })
    fill()
    const poll = vi.fn()
    enqueue('a', poll)
    const service = { isTls: false, awaitedCount: 0 }
    const releases = []
    for (let i = 0; i < 12; i++) enqueue('a', (release) => releases.push(release), { service })
    for (let round = 0; round < 3; round++) {
      vi.advanceTimersByTime(SAMPLE_INTERVAL_MS.min)
      expect(releases).toHaveLength(4)
      for (const release of releases.splice(0)) release()
    }
    expect(poll).not.toHaveBeenCalled()
  })

  test('services take turns for the room that becomes free', () => {
    const { fill, enqueue } = createAgent({ canSetBuffers: false })
    const releases = fill()
    const services = { a: { awaitedCount: 9 }, b: { awaitedCount: 9 } }
    let started = ''
    for (const name of 'aaaabb') enqueue('c', () => (started += name), { service: services[name] })
    for (const release of releases.splice(0, 5)) {
      release()
      vi.advanceTimersByTime(SAMPLE_INTERVAL_MS.min)
    }
    expect(started).toBe('ababa')
  })

  test('waiting bodies take an eighth of the memory, and each service keeps a reserve', () => {
    const { fill, enqueue } = createAgent({ canSetBuffers: false })
    const releases = fill()
    const post = (service?) => enqueue('a', () => {}, { service, bodyBytes: MIB / 16 })
    const postAll = (service?) => Array.from({ length: 600 }, () => post(service)).filter(Boolean)
    const cancels = postAll()
    expect(cancels).toHaveLength(512)
    expect(enqueue('a', () => {})).toBeDefined()
    cancels.at(-1)()
    releases[0]()
    vi.advanceTimersByTime(SAMPLE_INTERVAL_MS.min)
    expect(postAll()).toHaveLength(2)
    expect(postAll({ isTls: false, awaitedCount: 4 })).toHaveLength(64)
  })

  test('an enlarged socket is surplus if it is seldom reused, or while requests wait', () => {
    const { responses, sockets, fill, enqueue } = createAgent({ canSetBuffers: true })
    for (const release of fill()) release()
    expect(responses.isSurplus(60_000)).toBe(false)
    responses.tryEnlarge(sockets.at(-1))
    expect([responses.isSurplus(4_999), responses.isSurplus(5_000)]).toEqual([false, true])
    enqueue('a', () => {})
    expect(responses.isSurplus(0)).toBe(true)
  })

  test('garbage below every mark does not keep a request waiting', () => {
    const { state, memory, fill, enqueue } = createAgent({ canSetBuffers: false })
    memory.runtime.reclaim = () => (state.usedMib = 90) > 0
    const start = vi.fn()
    fill()
    enqueue('a', start)
    vi.advanceTimersByTime(SAMPLE_INTERVAL_MS.min)
    expect(start).toHaveBeenCalled()
  })

  test('a request keeps waiting while the answered responses fill the memory', () => {
    const { state, fill, enqueue } = createAgent({ canSetBuffers: false })
    const start = vi.fn()
    const releases = fill()
    enqueue('a', start)
    for (const release of releases.splice(0, 300)) release()
    state.usedMib = 200
    vi.advanceTimersByTime(SAMPLE_INTERVAL_MS.min)
    expect(start).not.toHaveBeenCalled()
  })
})
