import { createPublicKey, type KeyObject, sign } from 'node:crypto'
import {
  AGENT_NAME_RULE,
  enrolledNameIn,
  isAgentName,
  signedText,
} from '../../protocol/enrollment.ts'
import { shaped } from '../../std/shape.ts'
import type { ConnectTarget } from '../connect/connect.ts'
import type { Enrollment } from '../connect/connect-options.ts'
import { PikoError } from '../connect/piko-error.ts'
import { enrollmentUrl } from '../connect/piko-url.ts'
import { identityKey, keepName, keepReceipt, keptName, keptReceipt } from './agent-folder.ts'
import { askNode } from './ask-node.ts'
import { defaultAgentName, machineId } from './machine.ts'

export interface EnrolledAgentOptions extends Omit<ConnectTarget, 'token' | 'tenantId'> {
  readonly url: string
  readonly stateDir: string
  /** The agent's name. If empty, uses the stored name, or the host name on first enrollment. */
  readonly name: string
  /** Returns the join key, or '' if there is none. Called for each request. */
  readonly joinKey: () => string
  readonly signal?: AbortSignal | undefined
  /** Read-only mode for `piko doctor`: writes no files, and sends no receipt or machine ID. */
  readonly isProbe?: boolean
}

/** A token is cached for this fraction of its lifetime. Nodes request a new one after 40%. */
const SHARED_PART = 1 / 3
/** How long a failure is cached and shared between the process's listeners. */
const PAUSE_MS = 1_000

/**
 * Filters out the garbage that `shred` leaves in a join key file, which may not fit in a request.
 */
const JOIN_KEY = /^.{1,1024}$/

const parseChallenge = shaped({ challenge: 'text' })
const parseToken = shaped({ token: 'text', expires_in: 'integer', receipt: 'object?' })

interface HeldToken {
  readonly token: string
  /** Returns the fraction of the token's lifetime that has elapsed. */
  readonly spent: () => number
}

/** Holds an enrolled agent's key pair and the token that all of its listeners share. */
export class EnrolledAgent {
  readonly enrollment: Enrollment = Object.assign(async () => this.token(), {
    renewed: async () => this.renewed(),
    refused: (reason: PikoError) => this.refused(reason),
  })
  private readonly options: EnrolledAgentOptions
  private readonly url: URL
  private name: string
  private readonly key: KeyObject
  private readonly machine: string
  private held: HeldToken | undefined
  private asking: Promise<string> | undefined

  /** Loads or generates the key pair. Throws a PikoError. */
  constructor(options: EnrolledAgentOptions) {
    this.options = options
    this.url = enrollmentUrl(options.url)
    this.name = options.name || (keptName(options.stateDir) ?? defaultAgentName())
    if (!isAgentName(this.name)) {
      const text = `name: is ${JSON.stringify(this.name)}, and must have ${AGENT_NAME_RULE}`
      throw new PikoError('invalid-option', text)
    }
    this.key = identityKey(options.stateDir, this.joinKey !== undefined)
    this.machine = options.isProbe === true ? '' : machineId(options.stateDir)
  }

  /** The token most recently given to listeners, or '' if there is none. */
  get lastToken(): string {
    return this.held?.token ?? ''
  }

  private get joinKey(): string | undefined {
    return JOIN_KEY.exec(this.options.joinKey())?.[0]
  }

  private async renewed(): Promise<string> {
    if (this.held !== undefined && this.held.spent() < SHARED_PART) return this.held.token
    return (this.asking ??= this.ask())
  }

  private async token(): Promise<string> {
    return this.renewed().catch((error: unknown) => {
      const { held } = this
      const isPassing = error instanceof PikoError && error.retryable
      if (isPassing && held !== undefined && held.spent() < 1) return held.token
      throw error
    })
  }

  private refused({ status, message }: PikoError): boolean {
    if (status !== 401 || message.endsWith(': endpoint not permitted')) return false
    this.held = undefined
    return true
  }

  private async ask(): Promise<string> {
    try {
      this.held = await this.exchange().catch(async (error: unknown) => this.underOwnName(error))
      this.asking = undefined
      return this.held.token
    } catch (error) {
      setTimeout(() => (this.asking = undefined), PAUSE_MS).unref()
      throw error
    }
  }

  /**
   * Retries under the enrolled name if the node knows the key pair by a different one. That happens
   * if the host was renamed before the name was stored. A name set explicitly is never overridden.
   */
  private async underOwnName(error: unknown): Promise<HeldToken> {
    if (!(error instanceof PikoError) || error.status !== 409) throw error
    const name = enrolledNameIn(error.message)
    if (name === undefined) throw error
    if (this.options.name !== '') {
      const advice = `use that name or none, or use another directory for ${this.name}`
      throw new PikoError(error.code, `${error.message}; ${advice}`, { status: error.status })
    }
    this.name = name
    return this.exchange()
  }

  private async exchange(): Promise<HeldToken> {
    const { url, name, key, machine } = this
    const {
      tls,
      proxyUrl,
      connectTimeoutMs: timeoutMs,
      signal,
      stateDir,
      isProbe = false,
    } = this.options
    const target = { url, tls: tls?.(), proxyUrl, timeoutMs, signal }
    const { challenge } = await askNode({ ...target, parse: parseChallenge })
    const proof = { challenge, name, machine }
    const publicKey = createPublicKey(key).export({ type: 'spki', format: 'der' }).subarray(-32)
    const body = {
      ...proof,
      public_key: publicKey.toString('base64url'),
      signature: sign(null, Buffer.from(signedText(proof)), key).toString('base64url'),
      join_key: this.joinKey,
      platform: `${process.platform}-${process.arch}`,
      receipt: isProbe ? undefined : keptReceipt(stateDir),
    }
    const [steadyMs, dateMs] = [performance.now(), Date.now()]
    const issued = await askNode({ ...target, body, parse: parseToken })
    const { token, expires_in: lifetimeS, receipt } = issued
    if (!isProbe) {
      keepName(stateDir, name)
      if (receipt !== undefined) keepReceipt(stateDir, receipt)
    }
    // Use both clocks: the monotonic clock stops during sleep, and the wall clock can be set back.
    const ageMs = () => Math.max(performance.now() - steadyMs, Date.now() - dateMs)
    return { token, spent: () => ageMs() / (lifetimeS * 1_000) }
  }
}
