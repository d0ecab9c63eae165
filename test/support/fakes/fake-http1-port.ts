import { InFlightSet } from '#io/net/loop/in-flight-set.ts'
import { BatchFlusher } from '#io/net/loop/batch-flusher.ts'
import { LoopQuota } from '#io/net/loop/loop-quota.ts'
import { Http1Connection, type Http1Handler } from '#io/net/edge/http1-connection.ts'
import { violationResponse } from '#io/net/edge/violation-response.ts'
import type { FakeSocket } from './fake-socket.ts'

export const HEAD_MS = 10_000
export const IDLE_MS = 60_000

/** Reads requests from a client's socket as the proxy port does; a test handles them. */
export function acceptFake(
  client: FakeSocket,
  handler: Partial<Http1Handler> & Pick<Http1Handler, 'request'>,
  isDraining = (): boolean => false,
): Http1Connection {
  return new Http1Connection(client.asSocket, {
    headBytesMax: 16_384,
    headTimeoutMs: () => HEAD_MS,
    idleTimeoutMs: () => IDLE_MS,
    isDraining,
    flusher: new BatchFlusher(),
    getQuota: () => new LoopQuota(Number.POSITIVE_INFINITY),
    pendingHeads: new InFlightSet(),
    handler: {
      upgrade: handler.request,
      onMalformed: ({ violation }) => violationResponse(violation.code),
      onHeadTimeout: (connection) => connection.close(),
      onHeadFlood: () => {},
      ...handler,
    },
  })
}
