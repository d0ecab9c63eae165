/** Proxies close idle connections: nginx and AWS load balancers after 60 s, others after 30 s. */
const SILENCE_MS = 20_000

/**
 * Pings pile up at a peer that is not reading, and would look like a flood once it resumes. This
 * many are enough to keep a connection open for more than two hours.
 */
const UNANSWERED_MAX = 400

/**
 * Sends a keep-alive ping whenever a WebSocket has sent nothing for a while. A missing pong is not
 * an error.
 */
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
