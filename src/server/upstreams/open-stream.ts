import { UNKNOWN_CLIENT } from '../../first-bytes/proxy-header.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'
import { PacedUpstream } from './paced-upstream.ts'
import type { ByteRate } from './rate-limiter.ts'
import type { Upstream, UpstreamSearch } from './upstream.ts'

/** How many upstreams are picked at most, when one after the other takes no more streams. */
const PICKS_MAX = 8

/** What a stream is opened for. */
interface StreamRequest extends Pick<
  UpstreamSearch,
  'kind' | 'namedAddress' | 'proxyHeader' | 'targetHeader'
> {
  /** Of a relayed connection, whose bytes begin with its target already. */
  readonly hasTarget?: boolean | undefined
  readonly rate?: ByteRate | undefined
}

/** `forbidden` is the reason why no upstream of this endpoint may have the request. */
type Opened<Target> =
  | { readonly stream: Stream; readonly upstream: Target }
  | { readonly forbidden: string }

/**
 * Opens a stream to `first`, or else to a further pick of `upstreams`, and writes the headers that
 * come before the client's bytes. Undefined: no upstream takes a stream.
 *
 * A connection with a target goes to a network only, and nothing else does. A network would read
 * the first bytes of any other client as a target, and another listener would ignore the target.
 */
export function openStream<Request extends StreamRequest, Target extends Upstream>(
  first: Target | undefined,
  upstreams: { pick(request: Request): Target | undefined },
  request: Request,
  handler: StreamHandler,
): Opened<Target> | undefined {
  const { proxyHeader, targetHeader, rate, hasTarget = targetHeader !== undefined } = request
  for (let picks = 0; picks < PICKS_MAX; picks++) {
    const upstream = picks === 0 ? first : upstreams.pick(request)
    if (upstream === undefined) break
    // Another node checks the kind of its tunnel itself.
    if (upstream.nodeId === undefined && (upstream.dialsTargets === true) !== hasTarget) {
      return { forbidden: targetMismatch(hasTarget) }
    }
    const paced = rate === undefined ? upstream : new PacedUpstream(upstream, rate)
    const stream = paced.open(handler, request.kind)
    if (stream === undefined) continue
    stream.client = request.namedAddress
    if (upstream.readsProxyHeader === true) stream.write(proxyHeader ?? UNKNOWN_CLIENT)
    if (targetHeader !== undefined) stream.write(targetHeader)
    return { stream, upstream }
  }
  return undefined
}

function targetMismatch(hasTarget: boolean): string {
  return hasTarget
    ? 'the endpoint is no network: it takes no target'
    : 'the endpoint is a network: it takes TCP connections with a target only'
}
