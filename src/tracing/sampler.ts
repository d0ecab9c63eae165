import { type Fields, fieldValue } from '../http/fields.ts'
import { NetworkSet } from '../net/limits/network-set.ts'
import { isMarkedSampled, type TraceParent, traceParentOf } from './trace-context.ts'

export interface SamplerOptions {
  /** The part of the requests that is recorded, from 0 to 1. */
  readonly sampleRate: number
  /** Networks of the clients that decide for themselves, by `traceparent`. */
  readonly trusted: readonly string[]
}

/** A request that is recorded, with the span that caused it if the client named one. */
export interface Sampled {
  readonly parent: TraceParent | undefined
}

const WITHOUT_PARENT: Sampled = { parent: undefined }

/**
 * Decides which requests are recorded. Every request asks, so most of them get their answer from
 * one random number and a look for `traceparent`.
 */
export class Sampler {
  private rate = 0
  private trusted = new NetworkSet([])
  private trustsSome = false

  constructor(options: SamplerOptions) {
    this.configure(options)
  }

  configure({ sampleRate, trusted }: SamplerOptions): void {
    this.rate = sampleRate
    this.trusted = new NetworkSet(trusted)
    this.trustsSome = trusted.length > 0
  }

  /** Undefined: the request is not recorded. */
  sample(fields: Readonly<Fields>, clientAddress: string): Sampled | undefined {
    const isChosen = Math.random() < this.rate
    if (!isChosen && !this.trustsSome) return undefined
    const value = fieldValue(fields, 'traceparent')
    if (value === undefined) return isChosen ? WITHOUT_PARENT : undefined
    const wantsOther = isMarkedSampled(value) !== isChosen
    const isFollowed = wantsOther && this.trusted.includes(clientAddress)
    // Most requests end here, before their `traceparent` is parsed.
    if (!isChosen && !isFollowed) return undefined
    const parent = traceParentOf(fields)
    if (parent === undefined) return isChosen ? WITHOUT_PARENT : undefined
    return isChosen && isFollowed ? undefined : { parent }
  }
}
