/**
 * Idle time before a keep-alive ping is sent. nginx and AWS load balancers close idle connections
 * after 60 s, and some proxies after 30 s.
 */
const IDLE_MS = 20_000

/**
 * Maximum number of unanswered pings. Pings queue up at a peer that is not reading, and would look
 * like a flood when it resumes. This many pings are enough to keep an idle connection open for more
 * than two hours.
 */
const UNANSWERED_PINGS_MAX = 400

/**
 * Sends a keep-alive ping whenever a WebSocket has sent nothing for a while. A missing pong is not
 * an error.
 */
export class IdlePinger {
  private readonly ping: () => void
  private readonly idleMs: number
  private timer: NodeJS.Timeout
  private lastSentAtMs = performance.now()
  private unansweredPings = 0

  constructor(ping: () => void, idleMs = IDLE_MS) {
    this.idleMs = idleMs
    this.ping = ping
    this.timer = this.schedule(idleMs)
  }

  recordSend(): void {
    this.lastSentAtMs = performance.now()
  }

  recordPong(): void {
    this.unansweredPings = 0
  }

  stop(): void {
    clearTimeout(this.timer)
  }

  private schedule(delayMs: number): NodeJS.Timeout {
    return setTimeout(() => this.pingIfIdle(), delayMs).unref()
  }

  private pingIfIdle(): void {
    const remainingMs = this.lastSentAtMs + this.idleMs - performance.now()
    this.timer = this.schedule(remainingMs >= 1 ? remainingMs : this.idleMs)
    if (remainingMs >= 1 || this.unansweredPings >= UNANSWERED_PINGS_MAX) return
    this.unansweredPings += 1
    this.ping()
  }
}
