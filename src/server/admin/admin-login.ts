import type { AdminScope } from '#io/auth/tokens/grant.ts'
import type { Identity } from '#io/auth/gates/port-gate.ts'
import type { LocalRequest } from '#io/net/edge/local-request.ts'
import type { LocalReply } from '#io/net/http/local-reply.ts'
import type { ApiError } from './api/api-error.ts'

/** Path of the document that tells the dashboard how to sign in. Requires no token. */
export const SIGN_IN_PATH = '/ui/sign-in.json'

export interface SignInDocument {
  readonly takes_tokens: boolean
  /** Omitted if `admin.login` is not configured. */
  readonly login?: LoginDocument | undefined
}

export interface LoginDocument {
  /** Starts the login flow. The `page` query parameter is the dashboard page to return to. */
  readonly login_url: string
  readonly logout_url: string
  /** Email or subject of the signed-in user. Omitted if the request has no session. */
  readonly user?: string | undefined
}

/** The result of authorizing a request with a login session. */
export interface AdminSession {
  readonly identity: Identity
  readonly responseHeaders: Readonly<Record<string, string>>
  /**
   * Returns whether the login session has ended. Called periodically while a response is streaming,
   * which counts as session activity.
   */
  readonly hasExpired: () => boolean
}

/** Browser login for the admin port, provided by a feature as an alternative to tokens. */
export interface AdminLogin {
  /** Serves the routes of the login flow. Returns undefined for any other path. */
  serveLoginPath(request: LocalRequest, url: URL): LocalReply | Promise<LocalReply> | undefined
  /**
   * Authorizes a request using its login session. Returns undefined if the request has no session.
   */
  admit(request: LocalRequest, scope: AdminScope): AdminSession | ApiError | undefined
  describe(request: LocalRequest): LoginDocument
}
