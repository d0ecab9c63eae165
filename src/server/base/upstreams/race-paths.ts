import type { ResumeRefusal } from '#io/mux/resume/listener-searches.ts'
import { encodePathRequest, type ResumeRequest } from '#io/mux/resume/path-request.ts'
import type { YamuxError } from '#core/yamux/errors.ts'
import type { Stream } from '#core/yamux/stream.ts'
import type { BandwidthLimiter } from './bandwidth-limiter.ts'
import { ThrottledUpstream } from './throttled-upstream.ts'
import type { Upstream } from './upstream.ts'

export interface FoundPath {
  readonly stream: Stream
  readonly upstream: Upstream
}

export interface PathRace {
  readonly request: ResumeRequest
  readonly clientIp: string
  readonly rate?: BandwidthLimiter | undefined
  readonly signal: AbortSignal
}

export const UNAVAILABLE: ResumeRefusal = {
  refused: 'unavailable',
  reason: 'the agent is not connected',
}

/**
 * Sends a resume to the listener's local tunnels and to all given nodes at once, so that a dead one
 * causes no delay. The agent accepts only the first. `replaced` means that none has the listener.
 */
export async function racePaths(
  upstreams: readonly Upstream[],
  { request, clientIp, rate, signal }: PathRace,
): Promise<FoundPath | ResumeRefusal> {
  return new Promise((resolve) => {
    const pending = new Set<Stream>()
    let refusal: ResumeRefusal = { ...UNAVAILABLE, refused: 'replaced' }
    const settle = (result: FoundPath | ResumeRefusal): void => {
      for (const loser of pending) loser.reset()
      pending.clear()
      resolve(result)
    }
    const open = (upstream: Upstream): void => {
      const isRelay = upstream.nodeId !== undefined
      if (!isRelay && upstream.resumeAddress !== request.address) return
      const onAccepted = (): void => {
        if (stream !== undefined && pending.delete(stream)) settle({ stream, upstream })
      }
      const onFailed = (error?: YamuxError): void => {
        stream?.reset()
        if (stream === undefined || !pending.delete(stream)) return
        if (error?.code === 'forbidden') return settle({ refused: 'denied', reason: error.message })
        if (!isRelay || error?.code !== 'refused') refusal = UNAVAILABLE
        if (pending.size === 0) settle(refusal)
      }
      const handler = {
        ...(isRelay ? { opened: onAccepted } : { confirmed: onAccepted }),
        data: () => onFailed(),
        end: onFailed,
        drain: () => {},
        onUnresponsive: onFailed,
        reset: onFailed,
      }
      const throttled = rate === undefined ? upstream : new ThrottledUpstream(upstream, rate)
      const stream = throttled.open(handler, 'resume', encodePathRequest(request))
      if (stream === undefined) return void (refusal = UNAVAILABLE)
      stream.client = clientIp
      pending.add(stream)
    }
    for (const upstream of upstreams) open(upstream)
    if (pending.size === 0) settle(refusal)
    signal.addEventListener('abort', () => settle(UNAVAILABLE))
  })
}
