import { CodedError } from '#std/errors.ts'

/** Which file of a TLS configuration is invalid. */
export type TlsErrorCode = 'certificate' | 'key' | 'authorities'

/** A certificate, key or CA bundle is unusable. The message explains why. */
export class TlsError extends CodedError<TlsErrorCode> {
  override readonly name = 'TlsError'
}

/**
 * Runs `load`, and prefixes any TlsError's message with the settings section, such as `proxy: tls`.
 */
export function withSectionPrefix<Value>(section: string, load: () => Value): Value {
  try {
    return load()
  } catch (error) {
    if (!(error instanceof TlsError)) throw error
    throw new TlsError(error.code, `${section}: ${error.message}`, { cause: error.cause })
  }
}
