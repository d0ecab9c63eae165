import { http2Floods, openingOf } from '../../../support/http2/http2-floods.ts'
import { FrameType } from '../../../support/http2/http2-frames.ts'
import type { Row } from '../rows.ts'
import { hasFrame, hasStatus, startRawClients } from '../raw-clients.ts'

const HEAD = 'GET / HTTP/1.1\r\nHost: a.b\r\n'
const UPLOAD = 'POST /sink HTTP/1.1\r\nHost: go.b\r\nContent-Length: 1000000\r\n\r\n'
const FIELDS = Array.from({ length: 4_000 }, (_, i) => `X-${i}: some value\r\n`).join('')

const MANY_ADDRESSES = { addresses: 16 }
const SLOW = { ...MANY_ADDRESSES, pauseMs: 1_000 }

/** Floods of the proxy port, in HTTP/1.1 and in HTTP/2. */
export const HTTP_FLOODS: readonly Row[] = [
  {
    name: 'slow-heads',
    minMs: 1_200,
    minCounts: { connections: 2_000 },
    begin: async (attacker) =>
      startRawClients(attacker, { ...SLOW, count: 2_000, opening: HEAD, chunk: 'X: y\r\n' }),
  },
  {
    name: 'slow-bodies',
    minMs: 4_000,
    minCounts: { connections: 1_000, uploads: 100 },
    begin: async (attacker) =>
      startRawClients(attacker, { ...SLOW, count: 1_000, opening: UPLOAD, chunk: 'x' }),
  },
  {
    name: 'endless-heads',
    minMs: 1_000,
    minCounts: { answers: 1, chunks: 32 },
    begin: async (attacker) =>
      startRawClients(attacker, {
        ...MANY_ADDRESSES,
        count: 32,
        opening: HEAD,
        chunk: Buffer.from(FIELDS),
        isAnswer: hasStatus('431'),
      }),
  },
  {
    name: 'idle-connections',
    minMs: 1_000,
    minCounts: { connections: 10_000 },
    begin: async (attacker) => {
      const { proxy, upstream } = attacker.config.ports
      await startRawClients(attacker, { ...MANY_ADDRESSES, port: proxy, count: 5_000, opening: '' })
      await startRawClients(attacker, {
        ...MANY_ADDRESSES,
        port: upstream,
        count: 5_000,
        opening: '',
      })
    },
  },
  ...http2Floods('haproxy').map((flood): Row => ({
    name: `http2-${flood.name.toLowerCase().replaceAll(/[ _]/g, '-')}`,
    endpoint: 'haproxy',
    minCounts: { answers: 8, chunks: 8 },
    begin: async (attacker) =>
      startRawClients(attacker, {
        ...MANY_ADDRESSES,
        count: 8,
        opening: openingOf(flood),
        chunk: flood.next,
        waitsForAnswer: true,
        isAnswer: hasFrame(FrameType.settings),
      }),
  })),
]
