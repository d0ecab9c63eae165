import { clientNetwork } from '#std/client-network.ts'
import { bucketDebtMs, chargeBucket } from '#std/token-bucket.ts'

/** The maximum number of concurrent downloads, per node and per client. */
export const DOWNLOADS_MAX = 32
export const DOWNLOADS_PER_CLIENT_MAX = 4

/**
 * The minimum download rate. A client that falls more than `LAG_MS_MAX` behind this rate is
 * disconnected.
 */
export const BYTES_PER_SECOND_MIN = 8_192
export const LAG_MS_MAX = 60_000

/** A small burst allowance, so that late timers do not reduce the download rate. */
const BURST_MS = 20

export interface DownloadLimitsOptions {
  /** The node's limits are divided equally among its processes. */
  readonly processCount: number
  readonly bytesPerSecond: () => number
}

export interface Download {
  readonly address: string
  /** Aborted when the last byte has been sent or the client has disconnected. */
  readonly signal: AbortSignal
  /** Aborts the download of a client that reads too slowly. */
  abort(): void
}

/**
 * Limits the concurrency and bandwidth of downloads, which are unauthenticated, so that they cannot
 * starve proxied traffic.
 */
export class DownloadLimits {
  private readonly options: DownloadLimitsOptions
  private readonly activeDownloads = new Set<Download>()
  /** When the token bucket that all downloads share will be full again. */
  private bucketFullAtMs: number | undefined

  constructor(options: DownloadLimitsOptions) {
    this.options = options
  }

  /**
   * Registers a download until its signal aborts. If a concurrency limit is reached, registers
   * nothing and returns which limit was reached.
   */
  admit(download: Download): 'client' | 'node' | undefined {
    const { activeDownloads, options } = this
    const client = clientNetwork(download.address)
    const clientDownloads = [...activeDownloads].filter(
      ({ address }) => clientNetwork(address) === client,
    )
    if (clientDownloads.length >= Math.ceil(DOWNLOADS_PER_CLIENT_MAX / options.processCount))
      return 'client'
    if (activeDownloads.size >= Math.ceil(DOWNLOADS_MAX / options.processCount)) return 'node'
    if (download.signal.aborted) return undefined
    activeDownloads.add(download)
    download.signal.addEventListener('abort', () => activeDownloads.delete(download))
    return undefined
  }

  /**
   * Yields the chunks, throttled to the shared bandwidth limit, and aborts the download if the
   * client reads too slowly. Time spent throttling does not count against the client. The
   * slow-client timeout stays active until the last chunk has been sent.
   */
  async *throttle(
    read: () => Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
    download: Download,
  ): AsyncGenerator<Uint8Array> {
    const { signal } = download
    let timer: NodeJS.Timeout | undefined
    let remainingMs = LAG_MS_MAX
    signal.addEventListener('abort', () => clearTimeout(timer))
    for await (const chunk of read()) {
      clearTimeout(timer)
      await this.waitForTokens(chunk.length)
      if (signal.aborted) return
      const yieldedAtMs = performance.now()
      timer = setTimeout(() => download.abort(), remainingMs)
      yield chunk
      const chunkAllowanceMs = (1_000 * chunk.length) / BYTES_PER_SECOND_MIN
      remainingMs = Math.min(
        LAG_MS_MAX,
        remainingMs + chunkAllowanceMs - (performance.now() - yieldedAtMs),
      )
    }
  }

  private async waitForTokens(byteCount: number): Promise<void> {
    const { bytesPerSecond, processCount } = this.options
    const nowMs = performance.now()
    const waitMs = bucketDebtMs(this.bucketFullAtMs, nowMs) - BURST_MS
    const costMs = (1_000 * byteCount * processCount) / bytesPerSecond()
    this.bucketFullAtMs = chargeBucket(this.bucketFullAtMs, costMs, nowMs)
    if (waitMs > 0) await new Promise((resolve) => setTimeout(resolve, waitMs))
  }
}
