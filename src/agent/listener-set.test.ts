import { setImmediate } from 'node:timers'
import { expect, onTestFinished, test, vi } from 'vitest'
import { loadConfig } from '#io/config/read/load-config.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { agentHttpConfig, fromHttpConfig } from './settings.ts'
import type { ListenerConfig } from './settings.ts'
import { ListenerSet } from './listener-set.ts'
import type { AgentListenerHandler } from './listener-set.ts'

const CONFIG = loadConfig(agentHttpConfig, {})

function listener(endpointId: string, addr: string): ListenerConfig {
  return fromHttpConfig(CONFIG, [{ endpointId, addr }]).listeners[0] as ListenerConfig
}

/** Creates a ListenerSet whose fake listeners record their calls. */
function listenerSet() {
  const events: string[] = []
  const handlers = new Map<string, AgentListenerHandler>()
  /** The IDs assigned to the listeners, by listener name. */
  const ids = new Map<string, readonly string[]>()
  const drained = new Map<string, () => void>()
  /** Listeners without a tunnel. */
  const down = new Set<string>()
  const set = new ListenerSet({
    create({ endpointId, addr }, handler) {
      const name = `${endpointId}@${addr}`
      handlers.set(name, handler)
      ids.set(name, [...(ids.get(name) ?? []), handler.listenerId])
      return {
        exchangeCount: 1,
        service: { isUp: undefined },
        tunnels: {
          connectedCount: 1,
          isOnOneNode: false,
          nodes: [],
          publicUrl: undefined,
          getRtts: () => [],
          get isConnected() {
            return !down.has(name)
          },
        },
        start: () => void events.push(`start ${name}`),
        async drain() {
          events.push(`drain ${name}`)
          await new Promise<void>((resolve) => drained.set(name, resolve))
        },
        close: () => void events.push(`close ${name}`),
      }
    },
    logger: new RecordingLogger(),
    graceMs: () => 1_000_000,
    onAllRejected: () => void events.push('all refused'),
  })
  return { set, events, handlers, ids, drained, down }
}

/** Resolves after the callbacks of all settled promises. */
async function settled(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve))
}

test('ListenerSet: keeps unchanged listeners, starts new ones and drains removed ones', async () => {
  const { set, events, drained } = listenerSet()
  set.configure([listener('a', '1'), listener('b', '2')])
  set.configure([listener('b', '2'), listener('c', '3')])
  await settled()
  expect(events).toEqual(['start a@1', 'start b@2', 'start c@3', 'drain a@1'])
  expect(set.exchangeCount).toBe(3)
  drained.get('a@1')?.()
  await settled()
  expect(events.at(-1)).toBe('close a@1')
  expect(set.exchangeCount).toBe(2)
})

test('ListenerSet: a changed listener drains once its replacement has connected', async () => {
  const { set, events, handlers } = listenerSet()
  set.configure([listener('a', '1')])
  set.configure([listener('a', '2')])
  await settled()
  expect(events).toEqual(['start a@1', 'start a@2'])
  handlers.get('a@2')?.onConnected()
  await settled()
  expect(events.at(-1)).toBe('drain a@1')
})

test('ListenerSet: a changed listener keeps its ID if its service is unchanged', () => {
  const { set, ids } = listenerSet()
  set.configure([listener('a', '1'), listener('b', '2')])
  set.configure([{ ...listener('a', '1'), weight: 0 }, listener('b', '3')])
  expect(ids.get('a@1')?.length).toBe(2)
  expect(new Set(ids.get('a@1')).size).toBe(1)
  expect(ids.get('b@3')).not.toEqual(ids.get('b@2'))
})

test('ListenerSet: starts both of two listeners with identical configurations', () => {
  const { set, events, ids } = listenerSet()
  set.configure([listener('a', '1'), listener('a', '1')])
  expect(events).toEqual(['start a@1', 'start a@1'])
  expect(new Set(ids.get('a@1')).size).toBe(2)
})

test('ListenerSet: calls onAllRejected only after the server has rejected every listener', () => {
  const { set, events, handlers } = listenerSet()
  set.configure([listener('a', '1'), listener('b', '2')])
  handlers.get('a@1')?.onRejected()
  expect(events).not.toContain('all refused')
  handlers.get('b@2')?.onRejected()
  expect(events.at(-1)).toBe('all refused')
})

test('ListenerSet: close() closes both current and draining listeners', async () => {
  const { set, events } = listenerSet()
  set.configure([listener('a', '1')])
  set.configure([listener('b', '2')])
  await settled()
  set.close()
  expect(events.slice(-2).toSorted()).toEqual(['close a@1', 'close b@2'])
})

test('ListenerSet: is connected when every listener has a tunnel', () => {
  const { set, down } = listenerSet()
  expect(set.areConnected).toBe(false)
  set.configure([listener('a', '1'), listener('b', '2')])
  expect(set.areConnected).toBe(true)
  down.add('b@2')
  expect(set.areConnected).toBe(false)
})

test('ListenerSet: a reload compares listeners in linear time, not pairwise', () => {
  const { set } = listenerSet()
  let reads = 0
  const base = listener('shop', '3000')
  const all = (addr: string) =>
    Array.from({ length: 100 }, (_, i) => ({
      ...base,
      endpointId: `e${i}`,
      addr,
      get weight() {
        reads += 1
        return 1
      },
    }))
  set.configure(all('3000'))
  set.configure(all('4000'))
  expect(reads).toBeGreaterThan(0)
  expect(reads).toBeLessThan(1_000)
})

test.each([
  ['an added host', ['--hosts=a.test,b.test', '--weight=5'], true],
  ['a removed host', ['--hosts=b.test'], false],
  ['a password', ['--hosts=a.test', '--password=secret'], false],
  ['a header rule', ['--hosts=a.test', '--request-headers.remove=x-admin'], false],
])('ListenerSet: a replacement with %s is refused or never connects', (_, argv, isKept) => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const services = [{ endpointId: 'a', addr: '1' }]
  const load = (flags) => fromHttpConfig(loadConfig(agentHttpConfig, { argv: flags }), services)
  for (const isRefused of [true, false]) {
    const { set, events, handlers } = listenerSet()
    set.configure(load(['--hosts=a.test']).listeners)
    handlers.get('a@1').onConnected()
    set.configure(load(argv).listeners)
    if (isRefused) handlers.get('a@1').onRejected()
    else vi.advanceTimersByTime(60_000)
    expect(events.slice(2)).toEqual(isKept ? [] : ['drain a@1'])
  }
})

test('ListenerSet: calls onAllRejected when a listener that outlived its replacement is rejected', () => {
  const { set, events, handlers } = listenerSet()
  set.configure([listener('a', '1')])
  const old = handlers.get('a@1')
  old.onConnected()
  set.configure([{ ...listener('a', '1'), weight: 5 }])
  handlers.get('a@1').onRejected()
  old.onRejected()
  expect(events.slice(2)).toEqual(['drain a@1', 'all refused'])
})
