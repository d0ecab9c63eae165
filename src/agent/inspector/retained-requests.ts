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
const BROWSER_HEADERS = ['sec-fetch-site', 'origin', 'referer']

interface Entry<Request> {
  readonly request: Request
  readonly pollKey: string | undefined
}

/** What decides how long a request is kept. */
interface RequestTraits {
  readonly method: string
  readonly target: string
  readonly status: number
  readonly isReplayable: boolean
  readonly isFromBrowser: boolean
  readonly asset?: boolean | undefined
  readonly rejected?: boolean | undefined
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

/** Whether a browser sent the request. Webhook senders set none of these headers. */
export function isBrowserRequest(headers: Readonly<RawHeaders>): boolean {
  return BROWSER_HEADERS.some((name) => headerValue(headers, name) !== undefined)
}

/** Finished requests within the limits. Evicts them by kind, and the oldest of a kind first. */
export class RetainedRequests<Request> {
  /** The kinds in eviction order. Each queue has its oldest request first. */
  private readonly queues = {
    rejected: [] as Entry<Request>[],
    /** Polls that cannot be replayed, such as the reconnects of a WebSocket. */
    reconnects: [] as Entry<Request>[],
    unreplayable: [] as Entry<Request>[],
    /** Polls that have been sent again since, with the same result. */
    superseded: [] as Entry<Request>[],
    successfulAssets: [] as Entry<Request>[],
    failedAssets: [] as Entry<Request>[],
    others: [] as Entry<Request>[],
  }
  private readonly evictionOrder = Object.values(this.queues)
  private readonly replays: Request[] = []
  private count = 0

  add(request: Request, traits: RequestTraits): void {
    if (traits.repeats !== undefined) {
      if (this.replays.push(request) > REPLAYS_MAX) this.replays.shift()
      return
    }
    const { others, superseded } = this.queues
    const pollKey = getPollKey(traits)
    const queue = this.selectQueue(traits, pollKey !== undefined)
    if (queue === others && pollKey !== undefined) {
      const index = others.findIndex((entry) => entry.pollKey === pollKey)
      if (index !== -1) superseded.push(...others.splice(index, 1))
    }
    queue.push({ request, pollKey })
    if (this.count < REQUESTS_MAX) this.count += 1
    else this.evictionOrder.find(({ length }) => length > KEPT_PER_KIND)?.shift()
  }

  /** Returns the requests in no particular order. */
  toArray(): Request[] {
    return [...this.replays, ...this.evictionOrder.flat().map(({ request }) => request)]
  }

  private selectQueue(traits: RequestTraits, mayBePoll: boolean): Entry<Request>[] {
    const { queues } = this
    if (traits.rejected === true) return queues.rejected
    if (!traits.isReplayable) return mayBePoll ? queues.reconnects : queues.unreplayable
    if (traits.asset !== true) return queues.others
    return traits.status < 400 ? queues.successfulAssets : queues.failedAssets
  }
}

/**
 * Returns what the repetitions of a poll have in common, or undefined if the request is no poll.
 * Pages poll with any method, and often with a timestamp in the query. Other clients poll with GET
 * or HEAD, and their query counts, since it may be the payload of a webhook.
 */
function getPollKey({ method, target, status, isFromBrowser }: RequestTraits): string | undefined {
  if (isFromBrowser) return `${status} ${method} ${target.split('?', 1)[0]}`
  return method === 'GET' || method === 'HEAD' ? `${status} ${method} ${target}` : undefined
}
