import { PikoError } from '../connect/piko-error.ts'

export interface TokenFallbackOptions {
  readonly getToken: () => string
  /** Called once for each token that is rejected while the previous one still works. */
  readonly onFallback: (reason: PikoError) => void
}

/**
 * Lets a listener reconnect with its last accepted token if the server rejects the configured one.
 * Each dial tries the configured token first, because the server may have learned its key since.
 */
export class TokenFallback {
  private readonly options: TokenFallbackOptions
  private acceptedToken: string | undefined
  private rejectedToken: string | undefined

  constructor(options: TokenFallbackOptions) {
    this.options = options
  }

  /** True if the listener had to fall back from the token that is configured now. */
  get isActive(): boolean {
    return this.rejectedToken !== undefined && this.rejectedToken === this.options.getToken()
  }

  onAccepted(token: string): void {
    this.acceptedToken = token
    this.rejectedToken = undefined
  }

  /** If the server rejects both tokens, rejects with the error for the configured one. */
  async dial<Result>(connect: (token: string) => Promise<Result>): Promise<Result> {
    const token = this.options.getToken()
    try {
      const result = await connect(token)
      this.onAccepted(token)
      return result
    } catch (error) {
      const { acceptedToken = token } = this
      if (!isRejection(error) || acceptedToken === token) throw error
      const result = await connect(acceptedToken).catch((fallbackError: unknown) => {
        if (!isRejection(fallbackError)) throw fallbackError
        if (this.acceptedToken === acceptedToken) this.acceptedToken = undefined
        throw error
      })
      if (this.rejectedToken !== token) this.options.onFallback(error)
      this.rejectedToken = token
      return result
    }
  }
}

function isRejection(error: unknown): error is PikoError {
  return error instanceof PikoError && !error.retryable && error.code !== 'aborted'
}
