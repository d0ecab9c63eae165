import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { FakeListener } from '../../support/fakes/fake-listener.ts'
import { RENEWAL_BYTES_MAX } from '#core/protocol/token-renewal.ts'
import { TokenRenewal } from '#sdk/tunnels/token-renewal.ts'
import { RecordingLogger } from '../../support/piko/recording-logger.ts'
import { MuxConnection, MuxSharedState } from '#io/mux/mux-connection.ts'
import { ShortMessageReader } from '#io/mux/short-message.ts'
import { CoarseTimer } from '#io/net/loop/coarse-timer.ts'
import { DEFAULT_SESSION_CONFIG } from '#core/yamux/config.ts'
import { getRenewalDelayMs, computeTokenSchedule } from '#server/tunnels/token-expiry.ts'
import { TunnelToken } from '#server/tunnels/tunnel-token.ts'

// An hour of keep-alive would take a second.
vi.spyOn(CoarseTimer.prototype, 'add').mockReturnValue(() => {})

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Both ends of a tunnel. A token is the time at which it expires; any other text is refused. */
class Pair {
  readonly listener = new FakeListener()
  readonly events: string[] = []
  readonly logger = new RecordingLogger()
  readonly term
  /** Resolves when a token is verified. */
  verified = Promise.resolve()

  constructor(lifeMs: number, isRenewable = true) {
    const note = (event: string) => () => void this.events.push(event)
    this.term = computeTokenSchedule(Date.now() + lifeMs)
    const token = new TunnelToken(this.term, isRenewable, {
      check: async (authorization) => {
        await this.verified
        const expiresAtMs = Number(authorization.slice('Bearer '.length))
        if (!(expiresAtMs > Date.now())) return { status: 401, error: 'invalid token' }
        return { grant: undefined, ...computeTokenSchedule(expiresAtMs) }
      },
      onTokenRenewed: note('renewed'),
      onRenewalRefused: (reason) => this.events.push(reason),
      onExpiring: note('expiring'),
      onExpired: note('expired'),
      onProtocolViolation: note('violated'),
    })
    const handler = {
      onStreamAccepted: (stream) => token.accepted(stream),
      peerGoAway() {},
      closed() {},
    }
    const config = { ...DEFAULT_SESSION_CONFIG, role: 'server', acceptStreams: true } as const
    void new MuxConnection(this.listener.nodeEnd, handler, {
      runtime: new MuxSharedState(),
      config,
    })
  }

  renewWith(token: () => string, firstMs = getRenewalDelayMs(this.term)) {
    const options = { token, connectTimeoutMs: 1_000, logger: this.logger, endpointId: 'shop' }
    const renewal = new TokenRenewal(this.listener.conn, options)
    renewal.schedule(firstMs)
    return renewal
  }

  /** Opens a stream by hand. The list gets the response. */
  send(text: string, ends = true): (string | undefined)[] {
    const answers: (string | undefined)[] = []
    const stream = this.listener.conn.open({}) ?? expect.fail('no stream')
    stream.attach(new ShortMessageReader(stream, 100, (answer) => answers.push(answer)))
    stream.write(Buffer.from(text))
    if (ends) stream.end()
    return answers
  }
}

const lasting = (ms: number) => String(Date.now() + ms)

test('TunnelToken: renewals keep the tunnel open, and leak no streams', async () => {
  const pair = new Pair(60_000)
  pair.renewWith(() => lasting(60_000))
  await vi.advanceTimersByTimeAsync(91_000)
  expect(pair.events).toEqual(['renewed', 'renewed', 'renewed'])
  expect(pair.listener.conn.session.streamCount).toBe(0)
})

test('TunnelToken: a new token that is only available in the last second still renews the tunnel', async () => {
  const pair = new Pair(60_000)
  const { expiresAtMs } = pair.term
  pair.renewWith(() => (Date.now() < expiresAtMs - 400 ? String(expiresAtMs) : 'Infinity'))
  await vi.advanceTimersByTimeAsync(120_000)
  expect(new Set(pair.events)).toEqual(new Set(['renewed']))
  expect(pair.events.length).toBeLessThan(14)
})

test('TunnelToken: a failing token function is retried, and the failure is logged once', async () => {
  const pair = new Pair(60_000)
  let calls = 0
  pair.renewWith(() => (++calls < 4 ? expect.fail('down') : 'Infinity'))
  await vi.advanceTimersByTimeAsync(120_000)
  expect([pair.events, calls, pair.logger.entries.length]).toEqual([['renewed'], 4, 1])
})

test("TunnelToken: renewal succeeds after the token function fails for almost half the token's lifetime", async () => {
  const pair = new Pair(3_600_000)
  const [endMs, calls] = [Date.now() + 3_560_000, []]
  pair.renewWith(
    () => (calls.push(Date.now()), Date.now() < endMs ? expect.fail('down') : 'Infinity'),
  )
  await vi.advanceTimersByTimeAsync(3_700_000)
  expect(pair.events).toEqual(['renewed'])
  expect(endMs - calls[0]).toBeGreaterThanOrEqual(1_760_000)
  expect(calls.length).toBeLessThan(120)
})

test.each([
  ['the token function failed: down', () => Promise.reject(new Error('down'))],
  ['invalid token', () => 'bad'],
  ['no newer token is available', (expiresAtMs) => String(expiresAtMs)],
])('TunnelToken: the listener records why renewal failed: %s', async (lastError, token) => {
  const pair = new Pair(60_000)
  const renewal = pair.renewWith(() => token(pair.term.expiresAtMs))
  await vi.advanceTimersByTimeAsync(59_900)
  expect(renewal.lastError).toBe(lastError)
})

test('TunnelToken: a listener with a slow clock still renews before the token expires', async () => {
  const pair = new Pair(3_590_000)
  pair.renewWith(() => 'Infinity', 3_700_000)
  await vi.advanceTimersByTimeAsync(3_600_000)
  expect(pair.events).toEqual(['renewed'])
})

test('TunnelToken: after a rejected renewal, the listener is told to reconnect before the token expires', async () => {
  const pair = new Pair(60_000)
  pair.renewWith(() => 'bad')
  await vi.advanceTimersByTimeAsync(55_000)
  expect(pair.events).toEqual(['invalid token', 'expiring'])
  await vi.advanceTimersByTimeAsync(5_000)
  expect(pair.events).toEqual(['invalid token', 'expiring', 'expired'])
})

test('TunnelToken: a renewal rejected long before expiry does not mark the tunnel as expiring early', async () => {
  const pair = new Pair(60_000)
  const answers = pair.send('Bearer bad')
  await vi.advanceTimersByTimeAsync(47_000)
  expect([answers, pair.events]).toEqual([['{"error":"invalid token"}'], ['invalid token']])
})

test.each([
  [true, []],
  [false, ['expiring']],
])(
  'TunnelToken: a token that is not renewed expires on time (renewable: %s)',
  async (can, before) => {
    const pair = new Pair(60_000, can)
    await vi.advanceTimersByTimeAsync(59_999)
    expect(pair.events).toEqual(before)
    await vi.advanceTimersByTimeAsync(1)
    expect(pair.events).toEqual(['expiring', 'expired'])
  },
)

test('TunnelToken: a renewal whose verification finishes after expiry does not reactivate the tunnel', async () => {
  const pair = new Pair(1_000)
  let verify
  pair.verified = new Promise((resolve) => (verify = resolve))
  pair.send('Bearer Infinity')
  await vi.advanceTimersByTimeAsync(2_000)
  verify()
  await vi.advanceTimersByTimeAsync(10)
  expect(pair.events).toEqual(['expiring', 'expired'])
})

test.each([
  [RENEWAL_BYTES_MAX, true, 'renewed'],
  [RENEWAL_BYTES_MAX + 1, true, 'the token is incomplete or too long'],
  [100, false, 'timed out waiting for the token'],
])(
  'TunnelToken: a token of %i bytes (complete: %s) has the result "%s"',
  async (length, ends, event) => {
    const pair = new Pair(600_000)
    pair.send('Bearer Infinity'.padEnd(length), ends)
    await vi.advanceTimersByTimeAsync(31_000)
    expect(pair.events).toEqual([event])
  },
)

test.each([
  ['while another is pending', 'Bearer Infinity', 0],
  ['too soon after a renewal', 'Bearer Infinity', 10],
  ['after a rejected renewal', 'Bearer bad', 1_000],
])(
  'TunnelToken: a renewal stream opened %s is a protocol violation',
  async (_name, first, afterMs) => {
    const pair = new Pair(600_000)
    if (afterMs === 0) pair.verified = new Promise(() => {})
    pair.send(first)
    await vi.advanceTimersByTimeAsync(afterMs)
    pair.send('')
    await vi.advanceTimersByTimeAsync(10)
    expect(pair.events).toContain('violated')
  },
)
