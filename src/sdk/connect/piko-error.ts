import { CodedError } from '../../std/errors.ts'

interface ErrorRow {
  /** Whether the same call can succeed later, with nothing changed on this side. */
  readonly retryable: boolean
  readonly text: string
}

/** All errors of the SDK. Programs distinguish them by code. */
export const PIKO_ERRORS = {
  /** An option or argument cannot be used; the message names it. */
  'invalid-option': { retryable: false, text: 'an option is invalid' },
  /** The local port of `forwardPort` is in use or not permitted; the cause says which. */
  'port-unavailable': { retryable: true, text: 'the local port cannot be opened' },
  /** A loop over a listener whose connections go to a handler, a server or a service. */
  'connections-taken': {
    retryable: false,
    text: "the connections of this listener go to a handler of 'connection', serve or forwardTo",
  },
  /** The program's `signal` was aborted. */
  aborted: { retryable: false, text: 'aborted by the program' },
  /** The program's token function threw or took too long; the cause is its error. */
  'token-failed': { retryable: true, text: 'the token function failed' },
  /** 401: the token is missing, wrong, expired, or not for this endpoint. */
  unauthorized: { retryable: false, text: 'Piko does not accept the token' },
  /** Another final response of Piko, such as 404: the URL is that of another port. */
  rejected: { retryable: false, text: 'Piko rejects the request' },
  /** The endpoint of a dial has no upstream, or none that can be reached (502). */
  'no-upstream': { retryable: true, text: 'the endpoint has no available upstream' },
  /** 408, 429, 500, 503 or 504: the node is starting, stopping or overloaded. */
  unavailable: { retryable: true, text: 'Piko is not available' },
  /** A response that does not come from Piko: a login page, a redirect, a load balancer's 404. */
  'not-piko': {
    retryable: true,
    text: 'the response comes from a server in front of Piko, or from another program',
  },
  /** No response, no WebSocket handshake, or a certificate that is not trusted. */
  unreachable: { retryable: true, text: 'Piko cannot be reached' },
  /** The HTTP proxy did not open a connection to Piko. */
  'proxy-refused': { retryable: true, text: 'the proxy refuses to connect to Piko' },
  /** The node asked the listener to connect again: it stops, or it spreads the tunnels. */
  draining: { retryable: true, text: 'the node asks the listener to connect again' },
  /** The tunnel or the connection broke off. */
  'connection-lost': { retryable: true, text: 'the connection was lost' },
  /** The other end reset this connection. */
  reset: { retryable: true, text: 'the connection was reset' },
} as const satisfies Record<string, ErrorRow>

/** The codes of PIKO_ERRORS. */
export type PikoErrorCode = keyof typeof PIKO_ERRORS

/** An error of the SDK: `code` says what happened, and `cause` why. */
export class PikoError extends CodedError<PikoErrorCode> {
  override readonly name = 'PikoError'
  /** The HTTP status of the server's or the proxy's response, if there was one. */
  readonly status: number | undefined

  /** Default of `message`: the text of the code. */
  constructor(
    code: PikoErrorCode,
    message?: string,
    options: { status?: number | undefined; cause?: unknown } = {},
  ) {
    const { status, ...errorOptions } = options
    super(code, message ?? PIKO_ERRORS[code].text, errorOptions)
    this.status = status
  }

  /** Whether the same call can succeed later, with nothing changed on this side. */
  get retryable(): boolean {
    return PIKO_ERRORS[this.code].retryable
  }
}
