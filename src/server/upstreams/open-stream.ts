import { UNKNOWN_CLIENT_HEADER } from '../../first-bytes/proxy-header.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'
import { PacedUpstream } from './paced-upstream.ts'
import type { BandwidthLimiter } from './bandwidth-limiter.ts'
import type { Upstream, UpstreamSearch } from './upstream.ts'

/** The maximum number of upstreams to try when they cannot open another stream. */
const PICKS_MAX = 8

/** The request or connection that a stream is opened for. */
interface StreamRequest extends Pick<
  UpstreamSearch,
  'kind' | 'clientIp' | 'proxyHeader' | 'targetHeader'
> {
  /** Set for a relayed connection whose data already starts with its target header. */
  readonly hasTarget?: boolean | undefined
  readonly rate?: BandwidthLimiter | undefined
}

/** `forbidden` explains why no upstream of this endpoint may serve the request. */
type OpenStreamResult<Target> =
  | { readonly stream: Stream; readonly upstream: Target }
  | { readonly forbidden: string }

/**
 * Opens a stream to `first`, falling back to further picks from `upstreams`, and writes the headers
 * that precede the client's data. Returns undefined if no upstream can open a stream.
 *
 * Connections with a target go only to networks, and networks get nothing else. A network would
 * parse any other client's first bytes as a target, and an ordinary listener would ignore the
 * target.
 */
export function openStream<Request extends StreamRequest, Target extends Upstream>(
  first: Target | undefined,
  upstreams: { pick(request: Request): Target | undefined },
  request: Request,
  handler: StreamHandler,
): OpenStreamResult<Target> | undefined {
  const { proxyHeader, targetHeader, rate, hasTarget = targetHeader !== undefined } = request
  for (let picks = 0; picks < PICKS_MAX; picks++) {
    const upstream = picks === 0 ? first : upstreams.pick(request)
    if (upstream === undefined) break
    // For a relay, the remote node checks its tunnel's kind itself.
    if (upstream.nodeId === undefined && (upstream.dialsTargets === true) !== hasTarget) {
      return { forbidden: describeTargetMismatch(hasTarget) }
    }
    const paced = rate === undefined ? upstream : new PacedUpstream(upstream, rate)
    const stream = paced.open(handler, request.kind)
    if (stream === undefined) continue
    stream.client = request.clientIp
    if (upstream.readsProxyHeader === true) stream.write(proxyHeader ?? UNKNOWN_CLIENT_HEADER)
    if (targetHeader !== undefined) stream.write(targetHeader)
    return { stream, upstream }
  }
  return undefined
}

function describeTargetMismatch(hasTarget: boolean): string {
  return hasTarget
    ? 'the endpoint is no network: it takes no target'
    : 'the endpoint is a network: it takes TCP connections with a target only'
}
