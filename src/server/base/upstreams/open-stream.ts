import { UNKNOWN_CLIENT_HEADER } from '#core/first-bytes/proxy-header.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'
import { ThrottledUpstream } from './throttled-upstream.ts'
import type { BandwidthLimiter } from './bandwidth-limiter.ts'
import type { Upstream, UpstreamSearch, ForwardedPolicy } from './upstream.ts'
import { encodePathRequest } from '#io/mux/resume/path-request.ts'

/** The maximum number of upstreams to try before giving up on opening a stream. */
const UPSTREAM_ATTEMPTS_MAX = 8

const RAW_TCP_REFUSAL = 'the endpoint serves HTTP: proxy.forwarded: strict refuses TCP connections'

/** The request or connection that a stream is opened for. */
interface StreamRequest extends Pick<
  UpstreamSearch,
  'kind' | 'clientIp' | 'proxyHeader' | 'targetHeader' | 'resumeOffer' | 'verifiedCaller'
> {
  /** Set for a relayed connection whose data already starts with its target header. */
  readonly hasTarget?: boolean | undefined
  readonly forwardedPolicy: ForwardedPolicy
  readonly rate?: BandwidthLimiter | undefined
}

/** An opened stream and its upstream, or the reason why the endpoint may not serve the request. */
type OpenStreamResult<Target> =
  | { readonly stream: Stream; readonly upstream: Target }
  | { readonly forbidden: string }

/**
 * Opens a stream to `first`, falling back to further picks from `upstreams`, and writes the headers
 * that precede the client's data. Returns undefined if no upstream can open a stream.
 *
 * A network endpoint's agent dials the target host and port that each connection names. Connections
 * with a target may only go to such endpoints, and such endpoints accept no other connections.
 * Otherwise a network agent would parse the client's first bytes as a target, or an ordinary
 * listener would ignore the target.
 *
 * The `strict` policy refuses raw TCP connections to web servers, because the client could write
 * requests with any identity headers.
 */
export function openStream<Request extends StreamRequest, Target extends Upstream>(
  firstUpstream: Target | undefined,
  upstreams: { pick(request: NoInfer<Request>): Target | undefined },
  request: Request,
  handler: StreamHandler,
): OpenStreamResult<Target> | undefined {
  const {
    proxyHeader,
    targetHeader,
    rate: bandwidthLimiter,
    hasTarget = targetHeader !== undefined,
  } = request
  const refusesHttpListeners = request.kind === 'connection' && request.forwardedPolicy === 'strict'
  for (let pickCount = 0; pickCount < UPSTREAM_ATTEMPTS_MAX; pickCount++) {
    const upstream = pickCount === 0 ? firstUpstream : upstreams.pick(request)
    if (upstream === undefined) break
    // Check local tunnels only. For a relayed connection, the remote node makes this check.
    if (upstream.nodeId === undefined && (upstream.canDialTargets === true) !== hasTarget) {
      return { forbidden: describeTargetMismatch(hasTarget) }
    }
    if (refusesHttpListeners && upstream.servesHttp === true) return { forbidden: RAW_TCP_REFUSAL }
    const throttledUpstream =
      bandwidthLimiter === undefined ? upstream : new ThrottledUpstream(upstream, bandwidthLimiter)
    const preface =
      upstream.acceptsProxyProtocol === true ? (proxyHeader ?? UNKNOWN_CLIENT_HEADER) : undefined
    const stream = throttledUpstream.open(
      handler,
      request.kind,
      encodeOffer(request, upstream, preface),
      request.verifiedCaller,
    )
    if (stream === undefined) continue
    stream.client = request.clientIp
    if (preface !== undefined) stream.write(preface)
    if (targetHeader !== undefined) stream.write(targetHeader)
    return { stream, upstream }
  }
  return undefined
}

function encodeOffer(
  { resumeOffer, kind }: StreamRequest,
  upstream: Upstream,
  preface: Uint8Array | undefined,
): Uint8Array | undefined {
  if (resumeOffer === undefined || upstream.resumeAddress === undefined) return undefined
  const connectsAt = upstream.confirms === true ? 'confirm' : 'open'
  const startsAt = kind === 'request' ? 'response' : connectsAt
  return encodePathRequest({ ...resumeOffer, startsAt, prefaceBytes: preface?.length ?? 0 })
}

function describeTargetMismatch(hasTarget: boolean): string {
  return hasTarget
    ? 'the endpoint is no network: it takes no target'
    : 'the endpoint is a network: it takes TCP connections with a target only'
}
