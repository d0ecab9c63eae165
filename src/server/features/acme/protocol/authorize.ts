import { isObject, shaped } from '../../../../std/shape.ts'
import type { AcmeAccount } from './acme-account.ts'
import { AcmeError, oneLine, problemError } from './acme-error.ts'
import { required, type AcmeResponse } from './acme-transport.ts'
import type { Challenge, ChallengeSolver } from './challenge-solver.ts'
import { poll } from './poll.ts'

/** How long to wait while the CA retries a failed validation (RFC 8555 §8.2). */
const RETRIES_MS = 30_000

/** The names in an order, and the solver that proves control of them. */
export interface Proof {
  readonly names: readonly string[]
  readonly solver: ChallengeSolver
  readonly signal: AbortSignal
}

/** An authorization whose challenge the CA has not validated yet. */
interface PendingAuthorization {
  readonly url: string
  readonly challenge: Challenge
  /** Undefined if the CA is already validating the challenge. */
  readonly challengeUrl: string | undefined
}

const parseAuthorization = shaped({ status: 'text', identifier: 'object', challenges: 'list' })
const parseChallenge = shaped({ type: 'text', url: 'text', status: 'text', token: 'text' })
const parseFailure = shaped({ error: 'object' })

type Authorization = NonNullable<ReturnType<typeof parseAuthorization>>

/** Proves control of each name for which the account has no valid authorization (RFC 8555 §7.5). */
export async function authorize(
  account: AcmeAccount,
  urls: readonly string[],
  job: Proof,
): Promise<void> {
  const { names, solver, signal } = job
  required(urls.length <= names.length || undefined, 'list of authorizations')
  const open: PendingAuthorization[] = []
  for (const url of urls) open.push(...(await readPending(account, url, job)))
  if (open.length === 0) return
  const presented: Challenge[] = []
  try {
    try {
      for (const { challenge } of open) {
        presented.push(challenge)
        await solver.present(challenge, signal)
      }
      await solver.settle?.(presented, signal)
    } catch (cause) {
      throw new AcmeError('solver', `cannot publish the ${solver.type} challenge`, { cause })
    }
    await validate(account, open, job)
  } finally {
    // Clean up sequentially, since two hook runs may edit the same DNS record. After an abort,
    // leave the responses in place, because another node may be resuming the order.
    for (const challenge of signal.aborted ? [] : presented) {
      await solver.cleanUp(challenge).catch(() => {})
    }
  }
}

/**
 * Fetches an authorization and picks the challenge of the solver's type. Returns an empty list if
 * the authorization is already valid.
 */
async function readPending(
  account: AcmeAccount,
  url: string,
  { names, solver, signal }: Proof,
): Promise<PendingAuthorization[]> {
  const { json } = await account.post(url, undefined, signal)
  const authorization = required(parseAuthorization(json), 'authorization')
  // The name is passed to a solver and possibly to a hook, so only accept names from our order.
  const bases = names.map((name) => name.replace(/^\*\./, ''))
  const base = bases.find((each) => each === authorization.identifier['value'])
  const name = required(base, 'name in an authorization')
  if (authorization.status === 'valid') return []
  if (authorization.status !== 'pending') throw failureOf(name, authorization)
  const offer = authorization.challenges.map(parseChallenge).find((it) => it?.type === solver.type)
  if (offer === undefined) {
    throw new AcmeError('solver', `the CA offers no ${solver.type} challenge for ${name}`)
  }
  const token = required(/^[\w-]{1,256}$/.exec(offer.token)?.[0], 'token')
  const challenge = { name, token, keyAuthorization: await account.keyAuthorization(token) }
  return [{ url, challenge, challengeUrl: offer.status === 'pending' ? offer.url : undefined }]
}

/** Asks the CA to validate the challenges, and waits until all are valid. */
async function validate(
  account: AcmeAccount,
  open: readonly PendingAuthorization[],
  { solver, signal }: Proof,
): Promise<void> {
  let after: AcmeResponse | undefined
  for (const { challengeUrl } of open) {
    if (challengeUrl !== undefined) after = await account.post(challengeUrl, {}, signal)
  }
  for (const { url, challenge } of open) {
    const resource = { url, what: 'authorization', parse: parseAuthorization, after, signal }
    const authorization = await poll(account, { ...resource, goesOn: patienceFor(solver.type) })
    after = undefined
    if (authorization.status === 'valid') continue
    if (authorization.status === 'pending') {
      if (problemOf(authorization, solver.type) === undefined) {
        const what = `the ${solver.type} challenge for ${challenge.name}`
        throw new AcmeError('undecided', `the CA has not finished validating ${what}`)
      }
      // Deactivate it, or the next order might reuse this authorization and its failing challenge
      // (§7.5.2).
      await account.post(url, { status: 'deactivated' }, signal).catch(() => {})
    }
    throw failureOf(challenge.name, authorization, solver.type)
  }
}

/**
 * Returns a predicate for whether to keep polling one authorization. After a failed validation,
 * some CAs leave it pending, record the error in the challenge, and keep retrying for days. Polling
 * then stops after VALIDATION_RETRY_WAIT_MS, or immediately if the CA's next retry is later than
 * that.
 */
function patienceFor(type: string): (read: Authorization, retryAfterMs: number) => boolean {
  let untilMs: number | undefined
  return (authorization, retryAfterMs) => {
    if (authorization.status !== 'pending') return false
    if (problemOf(authorization, type) === undefined) return true
    untilMs ??= performance.now() + RETRIES_MS
    return performance.now() + retryAfterMs < untilMs
  }
}

/**
 * Returns the error of the challenge with the given type, or of any challenge if `type` is omitted.
 */
function problemOf({ challenges }: Authorization, type?: string): object | undefined {
  return challenges
    .filter((each) => type === undefined || (isObject(each) && each['type'] === type))
    .map((each) => parseFailure(each)?.error)
    .find((error) => error !== undefined && Object.keys(error).length > 0)
}

function failureOf(name: string, authorization: Authorization, type?: string): AcmeError {
  const detail = `the authorization is ${oneLine(authorization.status)}`
  const problem = problemOf(authorization, type) ?? problemOf(authorization) ?? { detail }
  return problemError(`the CA could not validate ${name}`, problem, { code: 'validation' })
}
