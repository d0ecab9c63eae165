/**
 * The states of a stream. Frames of this side move it to the right, frames of the peer down. Any
 * frame of the peer counts as ACK.
 *
 *     idle ──SYN──▶ opening ──FIN──▶ openingEnded
 *                      │ ACK             │ ACK
 *     offered ──ACK──▶ open ────FIN──▶ localEnded
 *                      │ peer FIN        │ peer FIN
 *                   peerEnded ──FIN──▶ closed           RST, either way: reset
 *
 * The peer's FIN moves `openingEnded` to `closed`, because it also counts as ACK.
 */
export type StreamState =
  /** Opened on this side; the peer does not know it yet. */
  | 'idle'
  /** SYN sent without an ACK: the stream occupies a slot of the backlog. */
  | 'opening'
  /** SYN and FIN sent without an ACK: the stream occupies a slot of the backlog. */
  | 'openingEnded'
  /** The peer's SYN arrived. The owner decides on it, and no ACK was sent. */
  | 'offered'
  | 'open'
  /** FIN sent. The peer may still send. */
  | 'localEnded'
  /** The peer's FIN arrived. This side may still send. */
  | 'peerEnded'
  | 'closed'
  | 'reset'

export type StreamEvent =
  | 'synSent'
  | 'ackSent'
  | 'finSent'
  /** This side ended the stream: it sent RST, or the session ended. */
  | 'aborted'
  /** Any frame of the peer, before its flags are processed. */
  | 'answered'
  | 'peerFin'
  | 'peerRst'

/** `violation`: the peer violated the protocol. `never`: a defect in this code, which asserts. */
export type Transition = StreamState | 'violation' | 'never'

const GONE = {
  synSent: 'never',
  ackSent: 'never',
  finSent: 'never',
  aborted: 'never',
  answered: 'never',
  peerFin: 'never',
  peerRst: 'never',
} as const satisfies Record<StreamEvent, Transition>

export const TRANSITIONS = {
  /** Frames of the peer with this id are for an unknown stream. */
  idle: { ...GONE, synSent: 'opening', aborted: 'reset' },
  opening: {
    synSent: 'never',
    ackSent: 'never',
    finSent: 'openingEnded',
    aborted: 'reset',
    answered: 'open',
    peerFin: 'peerEnded',
    peerRst: 'reset',
  },
  openingEnded: {
    synSent: 'never',
    ackSent: 'never',
    finSent: 'never',
    aborted: 'reset',
    answered: 'localEnded',
    peerFin: 'closed',
    peerRst: 'reset',
  },
  /** Lasts only during the call of `accepted`, so no frame can arrive. */
  offered: { ...GONE, ackSent: 'open', aborted: 'reset' },
  open: {
    synSent: 'never',
    ackSent: 'never',
    finSent: 'localEnded',
    aborted: 'reset',
    answered: 'open',
    peerFin: 'peerEnded',
    peerRst: 'reset',
  },
  localEnded: {
    synSent: 'never',
    ackSent: 'never',
    finSent: 'never',
    aborted: 'reset',
    answered: 'localEnded',
    peerFin: 'closed',
    peerRst: 'reset',
  },
  /** Go peers end the session after a second FIN, too. */
  peerEnded: {
    synSent: 'never',
    ackSent: 'never',
    finSent: 'closed',
    aborted: 'reset',
    answered: 'peerEnded',
    peerFin: 'violation',
    peerRst: 'reset',
  },
  /** The stream is removed: later frames with its id are for an unknown stream. */
  closed: GONE,
  reset: GONE,
} as const satisfies Record<StreamState, Record<StreamEvent, Transition>>
