import type { Logger } from '../log/logger.ts'
import type { Counter } from '../metrics/counter.ts'
import type { Family } from '../metrics/family.ts'
import { RepeatFilter } from '../std/repeat-filter.ts'
import type { Credentials, TokenField } from './credentials.ts'
import type { Grant } from './grant.ts'
import type { TokenVerifier, Verdict } from './jwt-verifier.ts'
import { type Denied, type FailedClaim, foreignTenant, misplacedLink } from './denial.ts'
import type { RevokedTokens } from './revoked-tokens.ts'

/** The identity of an admitted request or listener. */
export interface Identity {
  /** Undefined on a port without authentication: all is permitted. */
  readonly grant: Grant | undefined
  /** '' without a tenant. */
  readonly tenantId: string
  /** The field of the token, which must not be forwarded. */
  readonly field: TokenField | undefined
}

/** Refusals, by port and reason. */
export type RefusalCounts = Family<Counter>

export interface PortGateOptions {
  /** The label of the metric: `upstream`. */
  readonly port: string
  /** Undefined: no token is required. */
  readonly verifier: TokenVerifier | undefined
  /** The tenants' verifiers, which change while the node runs; undefined: the port has none. */
  readonly tenants?: ReadonlyMap<string, TokenVerifier>
  /** Whether there are tenants, or were lately. */
  readonly hasTenants?: () => boolean
  /** Whether other nodes can tell this one of tenants. */
  readonly learnsTenants?: boolean
  /** Whether each caller belongs to a tenant. Otherwise `verifier` decides about the others. */
  readonly requiresTenant?: boolean
  readonly refusals: RefusalCounts
  readonly logger: Logger
  readonly revoked: RevokedTokens
  /** Tenants ('' for none) whose tunnels may outlive their tokens. */
  readonly outliving?: ReadonlySet<string>
}

/** A port logs each claim once in this time, whatever clients send. */
const SAME_CLAIM_MS = 10_000
/** Values of tokens are logged up to this length. */
const SHOWN_MAX = 200

/**
 * Decides about connections to the upstream and the admin port. A listener that
 * names a tenant needs a token that the tenant's own keys verify.
 */
export class PortGate {
  /** Decides about the tokens that nodes give to enrolled agents; undefined for other tokens. */
  verifyEnrolled: ((token: string) => Verdict | undefined) | undefined
  private readonly options: PortGateOptions
  private readonly loggedClaims = new RepeatFilter(SAME_CLAIM_MS)

  constructor(options: PortGateOptions) {
    this.options = options
  }

  /** Whether no token is required. */
  get isOpen(): boolean {
    const { verifier, hasTenants } = this.options
    return verifier === undefined && hasTenants?.() !== true
  }

  /**
   * Decides synchronously when no token has to be verified or the token is cached. Never rejects.
   */
  admit(credentials: Credentials): Identity | Denied | Promise<Identity | Denied> {
    const { verifier, tenants, requiresTenant = false } = this.options
    const { token, field, tenantId, address } = credentials
    const enrolled = typeof token === 'string' ? this.verifyEnrolled?.(token) : undefined
    if (enrolled !== undefined) return this.refuse(this.ofEnrolled(enrolled, credentials))
    const isOutside = tenantId === '' && !requiresTenant
    if (verifier === undefined && (isOutside || tenants === undefined)) return OPEN
    const responsible = isOutside ? verifier : tenants?.get(tenantId)
    if (responsible === undefined) return this.refuse(this.unknownTenant())
    if (typeof token !== 'string') return this.refuse(token)
    return whenKnown(responsible.verify(token, address), (verdict) => {
      // The tenant may have been deleted or replaced while its token was verified.
      if (!isOutside && tenants?.get(tenantId) !== responsible) return this.admit(credentials)
      return this.refuse(this.unlessRevoked(unlessLink(identity(verdict, { field, tenantId }))))
    })
  }

  /** When a tunnel with this identity must be closed, in milliseconds since 1970. */
  expiryOf({ grant, tenantId }: Identity): number {
    const isEndless = grant === undefined || this.options.outliving?.has(tenantId) === true
    return isEndless ? Number.POSITIVE_INFINITY : grant.expiresAtMs
  }

  /** The outcome for a token that was verified: it may be revoked. */
  unlessRevoked(outcome: Identity | Denied): Identity | Denied {
    const isRevoked =
      'grant' in outcome &&
      outcome.grant !== undefined &&
      this.options.revoked.has(outcome.grant, outcome.tenantId)
    return isRevoked ? { refused: 'revoked-token' } : outcome
  }

  /** Counts the outcome if it is a refusal, and returns it. */
  refuse<Outcome extends Identity | Denied>(outcome: Outcome): Outcome {
    const { port, refusals } = this.options
    if (!('refused' in outcome)) return outcome
    refusals.with(port, outcome.refused).inc()
    if (outcome.failed !== undefined) this.log(outcome.failed)
    return outcome
  }

  /** The nodes have put the tenant into the token, so the listener need not name it. */
  private ofEnrolled(verdict: Verdict, { field, tenantId: named }: Credentials): Identity | Denied {
    if ('refused' in verdict) return verdict
    const { tenants, requiresTenant = false } = this.options
    const { tenantId = '' } = verdict
    if (named !== '' && named !== tenantId) return foreignTenant(verdict, named)
    const exists = tenantId === '' ? !requiresTenant : tenants?.has(tenantId) === true
    return exists ? this.unlessRevoked({ grant: verdict, field, tenantId }) : this.unknownTenant()
  }

  private log({ claim, found, expected, subject }: FailedClaim): void {
    const { port, logger } = this.options
    if (!this.loggedClaims.isNew(claim, performance.now())) return
    const values = { found: shown(found), expected: shown(expected) }
    const caller = subject !== undefined && { subject: shown(subject) }
    logger.warn('token refused', { port, claim, ...values, ...caller })
  }

  /**
   * A node that restarts may take listeners before any other node has found it. They must try
   * again then, and a 401 would make them give up.
   */
  private unknownTenant(): Denied {
    const { hasTenants, learnsTenants = false } = this.options
    const isEarly = learnsTenants && hasTenants?.() !== true
    return { refused: isEarly ? 'no-tenants-yet' : 'unknown-tenant' }
  }
}

function shown(value: unknown): string {
  if (value === undefined) return '(none)'
  try {
    return (typeof value === 'string' ? value : JSON.stringify(value)).slice(0, SHOWN_MAX)
  } catch {
    // Tenants sign their own tokens, and can nest lists deeper than the stack.
    return '(nested too deeply)'
  }
}

/** The identity on a port without authentication. */
export const OPEN: Identity = { grant: undefined, tenantId: '', field: undefined }

/** A token is valid for the tenant in its claim only; without the claim, for any. */
function identity(
  verdict: Verdict,
  { field, tenantId }: Pick<Identity, 'field' | 'tenantId'>,
): Identity | Denied {
  if ('refused' in verdict) return verdict
  const isForeign = verdict.tenantId !== undefined && verdict.tenantId !== tenantId
  return isForeign ? foreignTenant(verdict, tenantId) : { grant: verdict, field, tenantId }
}

/** A link is in URLs and chats, so it is no bearer token. */
export function unlessLink(outcome: Identity | Denied): Identity | Denied {
  if ('refused' in outcome || outcome.grant?.link === undefined) return outcome
  return misplacedLink(outcome.grant, 'none in a bearer token')
}

/** Applies `use` to a value, synchronously unless the value is a promise. */
export function whenKnown<Value, Result>(
  value: Value | Promise<Value>,
  use: (value: Value) => Result,
): Result | Promise<Awaited<Result>> {
  return value instanceof Promise ? (value.then(use) as Promise<Awaited<Result>>) : use(value)
}
