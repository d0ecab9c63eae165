/**
 * The states of a stream (RFC 9113 §5.1), without those of push. The RFC's "closed" is split by its
 * cause, which decides what a late frame means.
 *
 *     idle ──HEADERS──▶ open ───────sent END──▶ localEnded      RST sent:      resetLocally
 *                         │ peer END               │ peer END   RST received:  resetByPeer
 *                      peerEnded ───sent END──▶ ended
 */
export type StreamState = 'idle' | 'open' | 'localEnded' | 'peerEnded' | ClosedState

export type ClosedState =
  | 'ended'
  | 'resetByPeer'
  /** This side reset, refused or lost the stream. Frames may still be on their way. */
  | 'resetLocally'
  /** The client never used the id, and has used a higher one (§5.1.1). */
  | 'skipped'
  /** Closed so long ago that the cause is no longer known. */
  | 'forgotten'

/** The frames of the peer for a stream. */
export type FrameEvent = 'headers' | 'data' | 'windowUpdate' | 'reset'

/** The changes of a stream's state. */
export type StreamEvent = 'peerEnd' | 'peerReset' | 'sentEnd' | 'aborted'

export type Verdict =
  | 'take'
  | 'ignore'
  /** A stream error STREAM_CLOSED. */
  | 'resetClosed'
  /** A connection error STREAM_CLOSED. */
  | 'failClosed'
  /** A connection error PROTOCOL_ERROR. */
  | 'fail'

/** `never`: a defect in this code, which asserts. */
type Row = Record<FrameEvent, Verdict> & Record<StreamEvent, StreamState | 'never'>

const FINAL = { peerEnd: 'never', peerReset: 'never', sentEnd: 'never', aborted: 'never' } as const
const LIVE = {
  windowUpdate: 'take',
  reset: 'take',
  peerReset: 'resetByPeer',
  aborted: 'resetLocally',
} as const
const CLOSED = { ...FINAL, windowUpdate: 'ignore', reset: 'ignore' } as const

export const STATES = {
  /** Only a server takes HEADERS here, and only with an odd id. */
  idle: { ...FINAL, headers: 'take', data: 'fail', windowUpdate: 'fail', reset: 'fail' },
  open: { ...LIVE, headers: 'take', data: 'take', peerEnd: 'peerEnded', sentEnd: 'localEnded' },
  localEnded: { ...LIVE, headers: 'take', data: 'take', peerEnd: 'ended', sentEnd: 'never' },
  peerEnded: {
    ...LIVE,
    headers: 'resetClosed',
    data: 'resetClosed',
    peerEnd: 'never',
    sentEnd: 'ended',
  },
  ended: { ...CLOSED, headers: 'failClosed', data: 'failClosed' },
  resetByPeer: { ...CLOSED, headers: 'resetClosed', data: 'resetClosed' },
  resetLocally: { ...CLOSED, headers: 'ignore', data: 'ignore' },
  skipped: { ...CLOSED, headers: 'fail', data: 'failClosed' },
  forgotten: { ...CLOSED, headers: 'ignore', data: 'ignore' },
} as const satisfies Record<StreamState, Row>

const SLOTS = 64

/** The states of the streams that closed last. Each id has one slot, which a higher id takes. */
export class ClosedStreams {
  private readonly ids = new Uint32Array(SLOTS)
  private readonly states: ClosedState[] = Array.from({ length: SLOTS }, () => 'skipped')

  add(id: number, state: ClosedState): void {
    const slot = (id >>> 1) % SLOTS
    if (id < (this.ids[slot] as number)) return
    this.ids[slot] = id
    this.states[slot] = state
  }

  /** The state of an odd id that is neither idle nor in use. */
  stateOf(id: number): ClosedState {
    const slot = (id >>> 1) % SLOTS
    const known = this.ids[slot] as number
    if (id === known) return this.states[slot] as ClosedState
    return id < known ? 'forgotten' : 'skipped'
  }
}
