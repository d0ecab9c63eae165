import { onAbort } from '#sdk/connect/abort-hooks.ts'
import { hasServerCode } from '#sdk/connect/connect-error.ts'
import { PikoError } from '#sdk/connect/piko-error.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import { errorCode } from '#std/errors.ts'
import { FairSemaphore } from '#std/fair-semaphore.ts'

/**
 * A node bans an address that sends over 100 invalid tokens in a second (io/net/limits/bans.ts).
 */
const SLOTS = 64
const WINDOW_MS = 1_000
/** The average time between retries of invalid tokens, across all tokens. */
const RETRY_SPACING_MS = 100
const TOKENS_MAX = 20_000
/** All unproven tokens are one client of the semaphore, so they get at most half of the slots. */
const UNPROVEN = ''

interface TokenState {
  readonly key: string
  /** Whether the node's latest response was anything but "invalid token". */
  isProven: boolean
  slotCount: number
  rejection: { readonly error: PikoError; readonly retryAtMs: number } | undefined
}

interface Deadline {
  readonly signal: AbortSignal
  readonly timeoutMs: number
}

/** Receives the function that frees the waiter's slot, or the reason why it gets none. */
type Waiter = (outcome: (() => void) | PikoError) => void

/**
 * Paces handshakes so that some tenants' invalid tokens cannot get the address banned for all.
 *
 * Any token may have become invalid, so each handshake takes a slot. The response frees the slot,
 * except that "invalid token" keeps it for the node's counting window. The token then fails
 * locally until its next retry. A handshake without a response frees its slot after one window:
 * the node checks the token first, so the delay is the agent's.
 */
export class HandshakeLimiter {
  private readonly slots = new FairSemaphore(SLOTS)
  private readonly states = new BoundedMap<string, TokenState>(TOKENS_MAX)
  /** The waiting handshakes of each token, in round-robin order. */
  private readonly queues = new Map<TokenState, Set<Waiter>>()
  private lastRetryAtMs = 0

  /** Runs `handshake` once it has a slot. `key` identifies the tenant and token. */
  async run<Result>(
    key: string,
    deadline: Deadline,
    handshake: () => Promise<Result>,
  ): Promise<Result> {
    const state = this.states.get(key) ?? {
      key,
      isProven: false,
      slotCount: 0,
      rejection: undefined,
    }
    this.states.set(key, state)
    const release = await this.acquire(state, deadline)
    const timer = setTimeout(release, WINDOW_MS).unref()
    let mayCountAsInvalid = false
    try {
      const result = await handshake()
      state.isProven = true
      return result
    } catch (error) {
      mayCountAsInvalid = hasServerCode(error, 'invalid-token') || errorCode(error) === 'aborted'
      if (hasServerCode(error, 'invalid-token')) this.markInvalid(state, error)
      else if (error instanceof PikoError && error.serverCode !== undefined) state.isProven = true
      throw error
    } finally {
      if (mayCountAsInvalid) timer.refresh()
      else {
        clearTimeout(timer)
        release()
      }
    }
  }

  private markInvalid(state: TokenState, error: PikoError): void {
    state.isProven = false
    if (getRejection(state) !== undefined) return
    const retryAtMs = Math.max(performance.now() + WINDOW_MS, this.lastRetryAtMs + RETRY_SPACING_MS)
    this.lastRetryAtMs = retryAtMs
    state.rejection = { error, retryAtMs }
    this.serve(state)
  }

  private async acquire(state: TokenState, { signal, timeoutMs }: Deadline): Promise<() => void> {
    if (signal.aborted) throw new PikoError('aborted')
    const queue = this.queues.get(state) ?? new Set()
    return new Promise((resolve, reject) => {
      const waiter: Waiter = (outcome) => {
        clearTimeout(timer)
        removeAbortHook()
        queue.delete(waiter)
        this.queues.delete(state)
        if (queue.size > 0) this.queues.set(state, queue)
        if (outcome instanceof PikoError) reject(outcome)
        else resolve(outcome)
      }
      const expire = (): void => waiter(new PikoError('unavailable', 'too many pending dials'))
      const timer = setTimeout(expire, timeoutMs)
      const removeAbortHook = onAbort(signal, () => waiter(new PikoError('aborted')))
      this.queues.set(state, queue.add(waiter))
      this.serve(state)
    })
  }

  private serve(state: TokenState): void {
    for (const waiter of this.queues.get(state) ?? []) {
      const outcome = getRejection(state) ?? this.takeSlot(state)
      if (outcome === undefined) return
      waiter(outcome)
    }
  }

  /** Returns the function that frees the slot, or undefined if the token must wait. */
  private takeSlot(state: TokenState): (() => void) | undefined {
    if (!state.isProven && state.slotCount > 0) return undefined
    const client = state.isProven ? state.key : UNPROVEN
    if (!this.slots.tryAcquire(client)) return undefined
    state.slotCount += 1
    let isHeld = true
    return () => {
      if (isHeld) {
        isHeld = false
        state.slotCount -= 1
        this.slots.release(client)
      }
      for (const waitingState of this.queues.keys()) this.serve(waitingState)
    }
  }
}

function getRejection({ rejection }: TokenState): PikoError | undefined {
  return rejection && performance.now() < rejection.retryAtMs ? rejection.error : undefined
}
