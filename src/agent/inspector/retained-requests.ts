import { headerValue, type RawHeaders } from '#core/http/headers.ts'
import type { RequestHead } from '#core/http1/head/head-parser.ts'

/** Number of finished requests that the agent keeps, and of pending requests that it lists. */
export const REQUESTS_MAX = 100
/** Replays have their own limit, so that they never evict a request that awaits its replay. */
const REPLAYS_MAX = 20
/** Each kind keeps its newest requests, so that they show up even in a full list. */
const KEPT_PER_KIND = 5

const ASSET_DESTINATION = /^(?:script|style|image|font|audio|video|manifest|\w*worker)$/
const ASSET_TYPE = /^(?:image\/|font\/|audio\/|video\/|text\/css|\w+\/(?:javascript|wasm))/i
const ASSET_PATH =
  /^[^?]*\.(?:[cm]?[jt]sx?|vue|svelte|s?css|map|png|jpe?g|gif|svg|ico|webp|woff2?|ttf)(?:\?|$)/i

interface Retainable {
  readonly status: number
  readonly asset?: boolean
  readonly rejected?: boolean
  readonly repeats?: number | undefined
}

/** Whether a request loads part of a web page, such as a script, a style sheet or an image. */
export function isAssetRequest(
  { method, target, headers }: Readonly<RequestHead>,
  responseHeaders: Readonly<RawHeaders>,
): boolean {
  if (method !== 'GET' && method !== 'HEAD') return false
  return (
    ASSET_DESTINATION.test(headerValue(headers, 'sec-fetch-dest') ?? '') ||
    ASSET_TYPE.test(headerValue(responseHeaders, 'content-type') ?? '') ||
    ASSET_PATH.test(target)
  )
}

/**
 * Finished requests within the limits. Evicts rejected requests, successful assets, failed assets,
 * then the rest.
 */
export class RetainedRequests<Request extends Retainable> {
  /** In eviction order. Each queue has its oldest request first. */
  private readonly queues: readonly [Request[], Request[], Request[], Request[]] = [[], [], [], []]
  private readonly replays: Request[] = []
  private count = 0

  add(request: Request): void {
    const { queues, replays } = this
    if (request.repeats !== undefined) {
      if (replays.push(request) > REPLAYS_MAX) replays.shift()
      return
    }
    const [rejected, successfulAssets, failedAssets, others] = queues
    if (request.rejected === true) rejected.push(request)
    else if (request.asset !== true) others.push(request)
    else if (request.status < 400) successfulAssets.push(request)
    else failedAssets.push(request)
    if (this.count < REQUESTS_MAX) this.count += 1
    else queues.find(({ length }) => length > KEPT_PER_KIND)?.shift()
  }

  /** Returns the requests in no particular order. */
  toArray(): Request[] {
    return this.replays.concat(...this.queues)
  }
}
