import { CodedError } from '../std/errors.ts'
import type { GoAwayCode } from './frame.ts'

interface ErrorRow {
  readonly ends: 'stream' | 'session'
  readonly text: string
  /** The GoAway code that the peer gets when this side ends the session; undefined for none. */
  readonly goAway?: GoAwayCode
}

/** Every abnormal end of a stream or a session. */
export const YAMUX_ERRORS = {
  /**
   * The peer processed nothing of the stream, so any request on it may be sent to another upstream.
   */
  refused: { ends: 'stream', text: 'the peer did not accept the stream' },
  /** The peer accepted the stream and processed nothing of it: it cannot reach its service. */
  declined: { ends: 'stream', text: 'the peer could not connect to its service' },
  /** The peer processed nothing of the stream, and would not at another time or upstream. */
  forbidden: { ends: 'stream', text: 'the peer does not allow the stream' },
  reset: { ends: 'stream', text: 'the peer reset the stream' },
  /**
   * Both directions ended in order. All bytes before the end have arrived, and no more are
   * accepted.
   */
  ended: { ends: 'stream', text: 'the peer ended both directions of the stream' },
  'open-timeout': { ends: 'stream', text: 'the peer did not acknowledge the stream in time' },
  'half-close-timeout': { ends: 'stream', text: 'the peer did not end the stream in time' },
  'write-stalled': { ends: 'stream', text: 'the connection accepted no bytes for too long' },
  'held-too-much': { ends: 'stream', text: 'too many received bytes were not consumed' },
  'budget-spent': { ends: 'stream', text: 'all sessions together hold too many received bytes' },
  /** The session of the stream ended. `cause` is the reason. */
  'session-lost': { ends: 'stream', text: 'the session of the stream ended' },

  protocol: { ends: 'session', text: 'the peer violated the protocol', goAway: 1 },
  flood: { ends: 'session', text: 'the peer sent too many frames without content', goAway: 1 },
  'keep-alive-timeout': { ends: 'session', text: 'the peer does not respond', goAway: 2 },
  'peer-go-away': { ends: 'session', text: 'the peer ended the session' },
  /** The transport has more unsent bytes than its owner allows. */
  'peer-stalled': { ends: 'session', text: 'the peer does not read from the connection' },
  'connection-lost': { ends: 'session', text: 'the connection was lost' },
  /** The owner of the session ended it. */
  closed: { ends: 'session', text: 'the session was closed' },
} as const satisfies Record<string, ErrorRow>

export type YamuxErrorCode = keyof typeof YAMUX_ERRORS

interface YamuxErrorOptions extends ErrorOptions {
  readonly resetCode?: number | undefined
  readonly client?: string
}

/** The abnormal end of a stream or a session. Callers distinguish errors by `code`. */
export class YamuxError extends CodedError<YamuxErrorCode> {
  override readonly name = 'YamuxError'
  /** With `reset`: the code of the HTTP/2 reset that caused it; see `Stream.reset`. */
  readonly resetCode: number | undefined
  /** With `held-too-much` and `budget-spent`: the client that the bytes counted for, or ''. */
  readonly client: string

  /** The default message is the text of the code. */
  constructor(code: YamuxErrorCode, message?: string, options?: YamuxErrorOptions) {
    super(code, message ?? YAMUX_ERRORS[code].text, options)
    this.resetCode = options?.resetCode
    this.client = options?.client ?? ''
  }
}

/** The reason that the peer gave for the end of a stream; undefined if it gave none. */
export function peerReason({ code, message }: YamuxError): string | undefined {
  return message === YAMUX_ERRORS[code].text ? undefined : message
}

/** The GoAway code for `error`. No other place maps errors to these codes. */
export function goAwayCodeOf(error: YamuxError): GoAwayCode | undefined {
  const row: ErrorRow = YAMUX_ERRORS[error.code]
  return row.goAway
}
