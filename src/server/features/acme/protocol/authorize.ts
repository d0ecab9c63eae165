import { isObject, shapeValidator } from '#std/shape.ts'
import type { AcmeAccount } from './acme-account.ts'
import { AcmeError, sanitizeLine, toAcmeError } from './acme-error.ts'
import { requireValid, type AcmeResponse } from './acme-transport.ts'
import type { Challenge, ChallengeSolver } from './challenge-solver.ts'
import { poll } from './poll.ts'

/** How long to wait while the CA retries a failed validation (RFC 8555 §8.2). */
const VALIDATION_RETRY_WAIT_MS = 30_000

/** The names in an order, and the solver that proves control of them. */
export interface AuthorizeOptions {
  readonly names: readonly string[]
  readonly solver: ChallengeSolver
  readonly signal: AbortSignal
}

/** An authorization whose challenge the CA has not validated yet. */
interface PendingAuthorization {
  readonly url: string
  readonly challenge: Challenge
  /**
   * The URL at which to request validation. Undefined if the CA is already validating the
   * challenge.
   */
  readonly challengeUrl: string | undefined
}

const parseAuthorization = shapeValidator({
  status: 'text',
  identifier: 'object',
  challenges: 'list',
})
const parseChallenge = shapeValidator({ type: 'text', url: 'text', status: 'text', token: 'text' })
const parseFailure = shapeValidator({ error: 'object' })

type Authorization = NonNullable<ReturnType<typeof parseAuthorization>>

/** Proves control of each name for which the account has no valid authorization (RFC 8555 §7.5). */
export async function authorize(
  account: AcmeAccount,
  urls: readonly string[],
  options: AuthorizeOptions,
): Promise<void> {
  const { names, solver, signal } = options
  requireValid(urls.length <= names.length || undefined, 'list of authorizations')
  const pendingAuthorizations: PendingAuthorization[] = []
  for (const url of urls)
    pendingAuthorizations.push(...(await fetchPendingAuthorization(account, url, options)))
  if (pendingAuthorizations.length === 0) return
  const publishedChallenges: Challenge[] = []
  try {
    try {
      for (const { challenge } of pendingAuthorizations) {
        publishedChallenges.push(challenge)
        await solver.present(challenge, signal)
      }
      await solver.waitForPropagation?.(publishedChallenges, signal)
    } catch (cause) {
      throw new AcmeError('solver', `cannot publish the ${solver.type} challenge`, { cause })
    }
    await validate(account, pendingAuthorizations, options)
  } finally {
    // Clean up sequentially, since two hook runs may edit the same DNS record. After an abort, keep
    // the challenge responses published, because another node may resume the order.
    for (const challenge of signal.aborted ? [] : publishedChallenges) {
      await solver.cleanUp(challenge).catch(() => {})
    }
  }
}

/**
 * Fetches an authorization and picks the challenge of the solver's type. Returns an empty list if
 * the authorization is already valid.
 */
async function fetchPendingAuthorization(
  account: AcmeAccount,
  url: string,
  { names, solver, signal }: AuthorizeOptions,
): Promise<PendingAuthorization[]> {
  const { json } = await account.post(url, undefined, signal)
  const authorization = requireValid(parseAuthorization(json), 'authorization')
  // The name is passed to a solver and possibly to a hook, so only accept names from our order.
  const baseNames = names.map((name) => name.replace(/^\*\./, ''))
  const baseName = baseNames.find((entry) => entry === authorization.identifier['value'])
  const name = requireValid(baseName, 'identifier in the authorization')
  if (authorization.status === 'valid') return []
  if (authorization.status !== 'pending') throw toValidationError(name, authorization)
  const offeredChallenge = authorization.challenges
    .map(parseChallenge)
    .find((candidate) => candidate?.type === solver.type)
  if (offeredChallenge === undefined) {
    throw new AcmeError('solver', `the CA offers no ${solver.type} challenge for ${name}`)
  }
  const token = requireValid(/^[\w-]{1,256}$/.exec(offeredChallenge.token)?.[0], 'token')
  const challenge = { name, token, keyAuthorization: await account.getKeyAuthorization(token) }
  return [
    {
      url,
      challenge,
      challengeUrl: offeredChallenge.status === 'pending' ? offeredChallenge.url : undefined,
    },
  ]
}

/** Asks the CA to validate the challenges, and waits until all are valid. */
async function validate(
  account: AcmeAccount,
  pendingAuthorizations: readonly PendingAuthorization[],
  { solver, signal }: AuthorizeOptions,
): Promise<void> {
  let lastResponse: AcmeResponse | undefined
  for (const { challengeUrl } of pendingAuthorizations) {
    if (challengeUrl !== undefined) lastResponse = await account.post(challengeUrl, {}, signal)
  }
  for (const { url, challenge } of pendingAuthorizations) {
    const resource = {
      url,
      resourceName: 'authorization',
      parse: parseAuthorization,
      initialResponse: lastResponse,
      signal,
    }
    const authorization = await poll(account, {
      ...resource,
      shouldContinue: createPollCondition(solver.type),
    })
    lastResponse = undefined
    if (authorization.status === 'valid') continue
    if (authorization.status === 'pending') {
      if (findChallengeError(authorization, solver.type) === undefined) {
        const description = `the ${solver.type} challenge for ${challenge.name}`
        throw new AcmeError('undecided', `timed out waiting for the CA to validate ${description}`)
      }
      // Deactivate the authorization, or the next order might reuse it along with its failing
      // challenge (RFC 8555 §7.5.2).
      await account.post(url, { status: 'deactivated' }, signal).catch(() => {})
    }
    throw toValidationError(challenge.name, authorization, solver.type)
  }
}

/**
 * Returns a function that decides whether to keep polling an authorization. After a failed
 * validation, some CAs leave the authorization pending, record the error in the challenge, and keep
 * retrying for days. In that case polling stops after VALIDATION_RETRY_WAIT_MS, or immediately if
 * Retry-After points beyond that deadline.
 */
function createPollCondition(
  type: string,
): (authorization: Authorization, retryAfterMs: number) => boolean {
  let deadlineMs: number | undefined
  return (authorization, retryAfterMs) => {
    if (authorization.status !== 'pending') return false
    if (findChallengeError(authorization, type) === undefined) return true
    deadlineMs ??= performance.now() + VALIDATION_RETRY_WAIT_MS
    return performance.now() + retryAfterMs < deadlineMs
  }
}

/**
 * Returns the error of the challenge with the given type, or of any challenge if `type` is omitted.
 */
function findChallengeError({ challenges }: Authorization, type?: string): object | undefined {
  return challenges
    .filter((entry) => type === undefined || (isObject(entry) && entry['type'] === type))
    .map((entry) => parseFailure(entry)?.error)
    .find((error) => error !== undefined && Object.keys(error).length > 0)
}

function toValidationError(name: string, authorization: Authorization, type?: string): AcmeError {
  const detail = `the authorization is ${sanitizeLine(authorization.status)}`
  const problem = findChallengeError(authorization, type) ??
    findChallengeError(authorization) ?? { detail }
  return toAcmeError(`the CA could not validate ${name}`, problem, { code: 'validation' })
}
