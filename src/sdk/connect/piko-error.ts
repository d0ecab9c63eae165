import { CodedError } from '#std/errors.ts'

interface ErrorInfo {
  /** Whether the same call may succeed later without any change by the caller. */
  readonly retryable: boolean
  readonly text: string
}

/** Every error code that the SDK uses, with its default message and whether it is retryable. */
export const PIKO_ERRORS = {
  /** An option or argument is invalid. The message says which. */
  'invalid-option': { retryable: false, text: 'an option is invalid' },
  /** `forwardPort` cannot bind its local port: it is in use or not permitted. See `cause`. */
  'port-unavailable': { retryable: true, text: 'the local port cannot be opened' },
  /**
   * The listener cannot be iterated, because a 'connection' handler, `serve` or `forwardTo` is
   * already consuming its connections.
   */
  'connections-taken': {
    retryable: false,
    text:
      "this listener's connections are already consumed by a 'connection' handler, serve() " +
      'or forwardTo()',
  },
  /** The application's `signal` was aborted. */
  aborted: { retryable: false, text: 'aborted by the application' },
  /** The token function threw or timed out. `cause` is the error it threw. */
  'token-failed': { retryable: true, text: 'the token function failed' },
  /** 401: the token is missing, invalid, expired, or not valid for this endpoint. */
  unauthorized: { retryable: false, text: 'Piko rejected the token' },
  /** Any other permanent rejection by Piko, such as a 404 because the URL is for the wrong port. */
  rejected: { retryable: false, text: 'Piko rejected the request' },
  /** 502: the dialled endpoint has no reachable upstream. */
  'no-upstream': { retryable: true, text: 'the endpoint has no available upstream' },
  /** 408, 429, 500, 503 or 504: the node is starting, stopping or overloaded. */
  unavailable: { retryable: true, text: 'Piko is not available' },
  /** The response did not come from Piko: a login page, a redirect or a load balancer's 404. */
  'not-piko': {
    retryable: true,
    text: 'the response comes from a server in front of Piko, or from another program',
  },
  /** There was no response, the WebSocket handshake failed, or the certificate is not trusted. */
  unreachable: { retryable: true, text: 'Piko cannot be reached' },
  /** The HTTP proxy did not open a connection to Piko. */
  'proxy-refused': { retryable: true, text: 'the proxy refused to connect to Piko' },
  /** The node asked the listener to reconnect, because it is shutting down or rebalancing. */
  draining: { retryable: true, text: 'the node asked the listener to reconnect' },
  /** The tunnel or connection closed unexpectedly. */
  'connection-lost': { retryable: true, text: 'the connection was lost' },
  /** The peer reset the connection. */
  reset: { retryable: true, text: 'the connection was reset' },
} as const satisfies Record<string, ErrorInfo>

/** An error code from PIKO_ERRORS. */
export type PikoErrorCode = keyof typeof PIKO_ERRORS

/** An error thrown by the SDK. `code` identifies what happened, and `cause` gives the reason. */
export class PikoError extends CodedError<PikoErrorCode> {
  override readonly name = 'PikoError'
  /** The HTTP status of the server's or the proxy's response, if there was one. */
  readonly status: number | undefined
  /**
   * Why a node rejected the request, such as `expired-token` or `tenant-not-found`, if that is
   * known. It is more specific than `code`.
   */
  readonly serverCode: string | undefined

  /** `message` defaults to the code's message in PIKO_ERRORS. */
  constructor(
    code: PikoErrorCode,
    message?: string,
    options: { status?: number | undefined; serverCode?: string | undefined; cause?: unknown } = {},
  ) {
    const { status, serverCode, ...errorOptions } = options
    super(code, message ?? PIKO_ERRORS[code].text, errorOptions)
    this.status = status
    this.serverCode = serverCode
  }

  /** Whether the same call may succeed later without any change by the caller. */
  get retryable(): boolean {
    return PIKO_ERRORS[this.code].retryable
  }
}
