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
  /** '' for the name that it enrolled under; at first that of the host. */
  readonly name: string
  /** Called for each request; '' without one. */
  readonly joinKey: () => string
  readonly signal?: AbortSignal | undefined
  /** For `piko doctor`: it writes nothing, and sends no receipt and no id of its machine. */
  readonly isProbe?: boolean
}

/** A token is shared for this part of its life. Nodes ask for the next one after 40 %. */
const SHARED_PART = 1 / 3
/** The listeners of a program share a failure for so long, too. */
const PAUSE_MS = 1_000

/** What is left in the file of a join key after `shred` may not even fit in a request. */
const JOIN_KEY = /^.{1,1024}$/

const parseChallenge = shaped({ challenge: 'text' })
const parseToken = shaped({ token: 'text', expires_in: 'integer', receipt: 'object?' })

interface HeldToken {
  readonly token: string
  /** The part of its life that is over. */
  readonly spent: () => number
}

/** The key pair of an agent, and the one token that all its listeners use. */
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

  /** Reads or makes the key pair. Throws a PikoError. */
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

  /** The token that listeners got last; '' without one. */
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
   * Asks again if the node knows the key pair under another name. That happens when the host was
   * renamed before the folder had the name. A name that the settings give is never overruled.
   */
  private async underOwnName(error: unknown): Promise<HeldToken> {
    if (!(error instanceof PikoError) || error.status !== 409) throw error
    const name = enrolledNameIn(error.message)
    if (name === undefined) throw error
    if (this.options.name !== '') {
      const advice = `give that name or none, or another folder for ${this.name}`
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
    // The steady clock stops while the machine sleeps, and the date may be set back.
    const ageMs = () => Math.max(performance.now() - steadyMs, Date.now() - dateMs)
    return { token, spent: () => ageMs() / (lifetimeS * 1_000) }
  }
}
