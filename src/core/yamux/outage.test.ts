import { expect, test } from 'vitest'
import { Recorder, windowful, World } from '#test/support/fakes/yamux-world.ts'
import { FAST_KEEP_ALIVE } from './config.ts'
import { YamuxError } from './errors.ts'
import { OVERLOAD_SIGNALS_PER_SECOND, OverloadDetector } from './overload-detector.ts'

const NOTICED_MS = 8_000
const KEPT_MS = 120_000
const PONG = 'Ping|ACK 0 1'

class Outage extends World {
  readonly told: string[] = []

  constructor(config = {}) {
    super({ ...FAST_KEEP_ALIVE.server, outageTimeoutMs: KEPT_MS, ...config })
  }

  onUnresponsive = (): void => void this.told.push('silent')
  onResumed = (): void => void this.told.push('resumed')

  /** Advances time by `durationMs`, with the peer sending something every second. */
  passHeard(durationMs: number): void {
    for (let ms = 0; ms < durationMs; ms += 1_000) {
      this.peer('Ping|SYN 0 7')
      this.pass(1_000)
    }
  }
}

function silentWithStream() {
  const world = new Outage()
  const [stream, events] = world.openAcked()
  world.pass(NOTICED_MS)
  return { world, stream, events }
}

test('an unresponsive session opens no new streams, and keeps existing streams until the outage timeout', () => {
  const { world, events } = silentWithStream()
  expect([world.told, world.session.canOpenStream]).toEqual([['silent'], false])
  expect(world.takeSent().at(-1)).toBe('Ping|SYN 0 1')
  world.pass(KEPT_MS - 1_000)
  expect([events, world.ends]).toEqual([[], []])
  world.pass(1_000)
  expect([events, world.ends]).toEqual([['session-lost'], ['keep-alive-timeout']])
  expect(world.told).toEqual(['silent'])
})

test('an outage ends only when the ping reply arrives, so a GoAway sent during the outage is processed first', () => {
  const { world, events } = silentWithStream()
  world.peer('Data 2 late', `Ping|ACK 0 ${2 ** 31 + 1}`)
  expect([events, world.told, world.session.canOpenStream]).toEqual([
    ['data late'],
    ['silent'],
    false,
  ])
  world.peer(PONG, PONG)
  expect([world.told, world.session.canOpenStream]).toEqual([['silent', 'resumed'], true])
})

test('the outage timeout restarts for each outage', () => {
  const { world } = silentWithStream()
  world.pass(KEPT_MS - 1_000)
  world.peer(PONG)
  world.pass(NOTICED_MS + KEPT_MS - 1_000)
  expect([world.told, world.ends]).toEqual([['silent', 'resumed', 'silent'], []])
})

test('a peer that sends frames but never answers the ping cannot extend the outage timeout', () => {
  const { world } = silentWithStream()
  world.passHeard(KEPT_MS)
  expect(world.ends).toEqual(['keep-alive-timeout'])
})

test.each([
  ['it has no stream', {}, (world: Outage) => world.peer('Ping|SYN 0 7')],
  ['the outage timeout is 0', { outageTimeoutMs: 0 }, (world: Outage) => world.openAcked()],
  ['the peer never sent anything', {}, (world: Outage) => world.open()[0].flushOpen()],
  [
    'its owner has stopped waiting',
    {},
    (world: Outage) => {
      world.openAcked()
      world.session.closeWhenUnresponsive()
    },
  ],
])('a session with an unresponsive peer closes immediately if %s', (_, config, prepare) => {
  const world = new Outage(config)
  prepare(world)
  world.pass(NOTICED_MS)
  expect([world.told, world.ends]).toEqual([[], ['keep-alive-timeout']])
})

test('an unresponsive session closes when its last stream closes, or when closeWhenUnresponsive() is called', () => {
  const [first, second] = [silentWithStream(), silentWithStream()]
  first.stream.reset()
  first.world.pass(1_000)
  second.world.session.closeWhenUnresponsive()
  expect([...first.world.ends, ...second.world.ends]).toEqual([
    'keep-alive-timeout',
    'keep-alive-timeout',
  ])
})

test('streams are notified of an outage and can reset themselves, and streams whose SYN was not sent are refused', () => {
  const world = new Outage()
  const [leaving] = world.openAcked()
  const [, unsent] = world.open()
  const told: string[] = []
  const onUnresponsive = ({ code }: YamuxError): void => {
    told.push(code)
    leaving.reset()
  }
  leaving.attach(Object.assign(new Recorder(), { onUnresponsive }))
  world.session.markUnresponsive(new YamuxError('closed'), 0)
  expect([told, unsent]).toEqual([['session-lost'], ['refused']])
  expect([world.told, world.ends, world.session.isUnresponsive]).toEqual([[], ['closed'], false])
})

test.each([
  ['open-timeout', (world: Outage) => world.open(), (stream) => stream.flushOpen()],
  [
    'write-stalled',
    (world: Outage) => world.openAcked(),
    (stream, world: Outage) => {
      world.session.setCongested(true)
      stream.write(windowful)
    },
  ],
])('a %s does not fire during or just after an outage, but fires later', (code, open, act) => {
  const world = new Outage()
  world.peer('Ping|SYN 0 7')
  const [stream, events] = open(world)
  act(stream, world)
  world.pass(KEPT_MS)
  world.peer(PONG)
  world.passHeard(9_000)
  expect(events).toEqual([])
  world.passHeard(1_000)
  expect(events).toEqual([code])
})

test("unresponsive sessions do not signal overload, which would slow down other sessions' keep-alive", () => {
  const overload = new OverloadDetector()
  const worlds = Array.from({ length: OVERLOAD_SIGNALS_PER_SECOND }, () => new Outage({ overload }))
  for (const world of worlds) world.openAcked()
  for (let second = 0; second < 90; second++) for (const world of worlds) world.pass(1_000)
  expect(worlds.every(({ session }) => session.isUnresponsive && !session.isClosed)).toBe(true)
  expect(overload.level(90_000)).toBe(0)
})
