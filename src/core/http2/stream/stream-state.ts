/**
 * The stream states of RFC 9113 §5.1, excluding those for push. The RFC's "closed" state is split
 * by cause, because the cause determines how a late frame is handled.
 *
 *     idle ──HEADERS──▶ open ───────sent END──▶ localEnded      RST sent:      resetLocally
 *                         │ peer END               │ peer END   RST received:  resetByPeer
 *                      peerEnded ───sent END──▶ ended
 */
export type StreamState = 'idle' | 'open' | 'localEnded' | 'peerEnded' | ClosedState

export type ClosedState =
  | 'ended'
  | 'resetByPeer'
  /**
   * The stream was reset or refused locally, or its connection was lost. Frames from the peer may
   * still be in flight.
   */
  | 'resetLocally'
  /** The client skipped this ID by using a higher one (§5.1.1). */
  | 'skipped'
  /** The stream closed long ago, and its state has been evicted from the cache. */
  | 'forgotten'

/** The frames that a peer can send on a stream. */
export type FrameEvent = 'headers' | 'data' | 'windowUpdate' | 'reset'

/** The events that change a stream's state. */
export type StreamEvent = 'peerEnd' | 'peerReset' | 'sentEnd' | 'aborted'

export type FrameAction =
  | 'take'
  | 'ignore'
  /** Raise a stream error of type STREAM_CLOSED. */
  | 'resetClosed'
  /** Raise a connection error of type STREAM_CLOSED. */
  | 'failClosed'
  /** Raise a connection error of type PROTOCOL_ERROR. */
  | 'fail'

/**
 * One row of the state transition table. `never` marks an impossible transition, which fails an
 * assertion.
 */
type StateRules = Record<FrameEvent, FrameAction> & Record<StreamEvent, StreamState | 'never'>

const NO_TRANSITIONS = {
  peerEnd: 'never',
  peerReset: 'never',
  sentEnd: 'never',
  aborted: 'never',
} as const
const ACTIVE_STATE_RULES = {
  windowUpdate: 'take',
  reset: 'take',
  peerReset: 'resetByPeer',
  aborted: 'resetLocally',
} as const
const CLOSED_STATE_RULES = { ...NO_TRANSITIONS, windowUpdate: 'ignore', reset: 'ignore' } as const

export const STATE_RULES = {
  /** Only a server accepts HEADERS on an idle stream, and only with an odd ID. */
  idle: { ...NO_TRANSITIONS, headers: 'take', data: 'fail', windowUpdate: 'fail', reset: 'fail' },
  open: {
    ...ACTIVE_STATE_RULES,
    headers: 'take',
    data: 'take',
    peerEnd: 'peerEnded',
    sentEnd: 'localEnded',
  },
  localEnded: {
    ...ACTIVE_STATE_RULES,
    headers: 'take',
    data: 'take',
    peerEnd: 'ended',
    sentEnd: 'never',
  },
  peerEnded: {
    ...ACTIVE_STATE_RULES,
    headers: 'resetClosed',
    data: 'resetClosed',
    peerEnd: 'never',
    sentEnd: 'ended',
  },
  ended: { ...CLOSED_STATE_RULES, headers: 'failClosed', data: 'failClosed' },
  resetByPeer: { ...CLOSED_STATE_RULES, headers: 'resetClosed', data: 'resetClosed' },
  resetLocally: { ...CLOSED_STATE_RULES, headers: 'ignore', data: 'ignore' },
  skipped: { ...CLOSED_STATE_RULES, headers: 'fail', data: 'failClosed' },
  forgotten: { ...CLOSED_STATE_RULES, headers: 'ignore', data: 'ignore' },
} as const satisfies Record<StreamState, StateRules>

const SLOT_COUNT = 64

/**
 * Remembers the states of recently closed streams in a direct-mapped cache. A higher ID evicts a
 * lower one from the same slot.
 */
export class ClosedStreams {
  private readonly ids = new Uint32Array(SLOT_COUNT)
  private readonly states: ClosedState[] = Array.from({ length: SLOT_COUNT }, () => 'skipped')

  add(id: number, state: ClosedState): void {
    const slot = (id >>> 1) % SLOT_COUNT
    if (id < (this.ids[slot] as number)) return
    this.ids[slot] = id
    this.states[slot] = state
  }

  /** Returns the state of an odd ID that is neither idle nor open. */
  getState(id: number): ClosedState {
    const slot = (id >>> 1) % SLOT_COUNT
    const slotId = this.ids[slot] as number
    if (id === slotId) return this.states[slot] as ClosedState
    return id < slotId ? 'forgotten' : 'skipped'
  }
}
