import { type RawHeaders, headerValue } from '#core/http/headers.ts'
import { CidrSet } from '../net/limits/cidr-set.ts'
import { isMarkedSampled, type TraceParent, getTraceParent } from './trace-context.ts'

export interface SamplerOptions {
  /** Fraction of requests to sample, from 0 to 1. */
  readonly sampleRate: number
  /** CIDR ranges of the clients whose `traceparent` sampling decision is honored. */
  readonly trustedCidrs: readonly string[]
}

/** A decision to sample a request, with the parent span if the client sent one. */
export interface SampledRequest {
  readonly parent: TraceParent | undefined
}

const WITHOUT_PARENT: SampledRequest = { parent: undefined }

/**
 * Decides which requests are sampled. This runs for every request, so the common case costs only
 * one random number and a `traceparent` lookup.
 */
export class Sampler {
  private rate = 0
  private trustedCidrs = new CidrSet([])
  private hasTrustedClients = false

  constructor(options: SamplerOptions) {
    this.configure(options)
  }

  configure({ sampleRate, trustedCidrs }: SamplerOptions): void {
    this.rate = sampleRate
    this.trustedCidrs = new CidrSet(trustedCidrs)
    this.hasTrustedClients = trustedCidrs.length > 0
  }

  /** Makes the sampling decision for a request. Returns undefined if the request is not sampled. */
  sample(headers: Readonly<RawHeaders>, clientAddress: string): SampledRequest | undefined {
    const isSampledByRate = Math.random() < this.rate
    if (!isSampledByRate && !this.hasTrustedClients) return undefined
    const value = headerValue(headers, 'traceparent')
    if (value === undefined) return isSampledByRate ? WITHOUT_PARENT : undefined
    const clientDisagrees = isMarkedSampled(value) !== isSampledByRate
    const clientOverrides = clientDisagrees && this.trustedCidrs.includes(clientAddress)
    // Most requests return here, before `traceparent` is parsed.
    if (!isSampledByRate && !clientOverrides) return undefined
    const parent = getTraceParent(headers)
    if (parent === undefined) return isSampledByRate ? WITHOUT_PARENT : undefined
    return isSampledByRate && clientOverrides ? undefined : { parent }
  }
}
