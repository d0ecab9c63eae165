import { shaped } from '../../../../std/shape.ts'
import type { AcmeAccount } from './acme-account.ts'
import { AcmeError, oneLine, problemError } from './acme-error.ts'
import { required, type AcmeResponse } from './acme-transport.ts'
import type { Challenge, ChallengeSolver } from './challenge-solver.ts'
import { poll } from './poll.ts'

export interface Authorizations {
  readonly urls: readonly string[]
  /** The names of the order. */
  readonly names: readonly string[]
  readonly solver: ChallengeSolver
  readonly signal: AbortSignal
}

/** An authorization that waits for its proof. */
interface OpenAuthorization {
  readonly url: string
  readonly challenge: Challenge
  /** Undefined if the authority is validating already. */
  readonly challengeUrl: string | undefined
}

const parseAuthorization = shaped({ status: 'text', identifier: 'object', challenges: 'list' })
const parseChallenge = shaped({ type: 'text', url: 'text', status: 'text', token: 'text' })
const parseFailure = shaped({ error: 'object' })

type Authorization = NonNullable<ReturnType<typeof parseAuthorization>>

/** Proves control of each name that the account has no valid authorization for (RFC 8555 §7.5). */
export async function authorize(account: AcmeAccount, job: Authorizations): Promise<void> {
  const { urls, names, solver, signal } = job
  required(urls.length <= names.length || undefined, 'list of authorizations')
  const open: OpenAuthorization[] = []
  for (const url of urls) open.push(...(await readOpen(account, url, job)))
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
    await validate(account, open, signal)
  } finally {
    // One after the other: two runs of a hook may edit the same DNS record.
    for (const challenge of signal.aborted ? [] : presented) {
      await solver.cleanUp(challenge).catch(() => {})
    }
  }
}

async function readOpen(
  account: AcmeAccount,
  url: string,
  { names, solver, signal }: Authorizations,
): Promise<OpenAuthorization[]> {
  const { json } = await account.post(url, undefined, signal)
  const authorization = required(parseAuthorization(json), 'authorization')
  // The name goes to a solver, so it is the caller's and not the authority's.
  const bases = names.map((name) => name.replace(/^\*\./, ''))
  const base = bases.find((each) => each === authorization.identifier['value'])
  const name = required(base, 'name in an authorization')
  if (authorization.status === 'valid') return []
  if (authorization.status !== 'pending') throw failureOf(name, authorization)
  const offer = authorization.challenges.map(parseChallenge).find((it) => it?.type === solver.type)
  if (offer === undefined) {
    throw new AcmeError('refused', `the authority offers no ${solver.type} challenge for ${name}`)
  }
  const token = required(/^[\w-]{1,256}$/.exec(offer.token)?.[0], 'token')
  const challenge = { name, token, keyAuthorization: await account.keyAuthorization(token) }
  return [{ url, challenge, challengeUrl: offer.status === 'pending' ? offer.url : undefined }]
}

async function validate(
  account: AcmeAccount,
  open: readonly OpenAuthorization[],
  signal: AbortSignal,
): Promise<void> {
  let after: AcmeResponse | undefined
  for (const { challengeUrl } of open) {
    if (challengeUrl !== undefined) after = await account.post(challengeUrl, {}, signal)
  }
  const resource = { what: 'authorization', parse: parseAuthorization, during: ['pending'] }
  for (const { url, challenge } of open) {
    const authorization = await poll(account, { ...resource, url, after, signal })
    if (authorization.status !== 'valid') throw failureOf(challenge.name, authorization)
    after = undefined
  }
}

function failureOf(name: string, { status, challenges }: Authorization): AcmeError {
  const problem = challenges.map(parseFailure).find((each) => each !== undefined)?.error
  const what = `the authority could not validate ${name}`
  return problemError(what, problem ?? { detail: `the authorization is ${oneLine(status)}` })
}
