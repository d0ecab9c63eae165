import { type Fields, fieldValue } from '../http/fields.ts'
import { NetworkSet } from '../net/limits/network-set.ts'
import { isMarkedSampled, type TraceParent, traceParentOf } from './trace-context.ts'

export interface SamplerOptions {
  /** Fraction of requests to sample, from 0 to 1. */
  readonly sampleRate: number
  /** CIDR ranges of the clients whose `traceparent` sampling decision is honored. */
  readonly trusted: readonly string[]
}

/** A decision to sample a request, with the parent span if the client sent one. */
export interface Sampled {
  readonly parent: TraceParent | undefined
}

const WITHOUT_PARENT: Sampled = { parent: undefined }

/**
 * Decides which requests are sampled. This runs for every request, so the common case costs only
 * one random number and a `traceparent` lookup.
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

  /** Returns undefined if the request is not sampled. */
  sample(fields: Readonly<Fields>, clientAddress: string): Sampled | undefined {
    const isChosen = Math.random() < this.rate
    if (!isChosen && !this.trustsSome) return undefined
    const value = fieldValue(fields, 'traceparent')
    if (value === undefined) return isChosen ? WITHOUT_PARENT : undefined
    const wantsOther = isMarkedSampled(value) !== isChosen
    const isFollowed = wantsOther && this.trusted.includes(clientAddress)
    // Most requests return here, before `traceparent` is parsed.
    if (!isChosen && !isFollowed) return undefined
    const parent = traceParentOf(fields)
    if (parent === undefined) return isChosen ? WITHOUT_PARENT : undefined
    return isChosen && isFollowed ? undefined : { parent }
  }
}
