/** Proxies end idle connections: NGINX and AWS's load balancer after 60 s, others after 30 s. */
const SILENCE_MS = 20_000

/**
 * Pings and pongs pile up before a side that does not read, which would take them for a flood when
 * it does again. So many keep a connection open for more than two hours.
 */
const UNANSWERED_MAX = 400

/** Pings whenever a WebSocket has sent nothing for a while. A missing pong ends nothing. */
export class SilencePings {
  private readonly ping: () => void
  private timer: NodeJS.Timeout
  private sentMs = performance.now()
  private unanswered = 0

  constructor(ping: () => void) {
    this.ping = ping
    this.timer = this.after(SILENCE_MS)
  }

  sent(): void {
    this.sentMs = performance.now()
  }

  answered(): void {
    this.unanswered = 0
  }

  stop(): void {
    clearTimeout(this.timer)
  }

  private after(delayMs: number): NodeJS.Timeout {
    return setTimeout(() => this.check(), delayMs).unref()
  }

  private check(): void {
    const leftMs = this.sentMs + SILENCE_MS - performance.now()
    this.timer = this.after(leftMs >= 1 ? leftMs : SILENCE_MS)
    if (leftMs >= 1 || this.unanswered >= UNANSWERED_MAX) return
    this.unanswered += 1
    this.ping()
  }
}
