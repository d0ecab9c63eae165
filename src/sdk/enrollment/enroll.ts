import type { ConnectOptions, Enrollment } from '../connect/connect-options.ts'
import { toConnectTarget } from '../connect/connect-target.ts'
import { PikoError } from '../connect/piko-error.ts'
import { EnrolledAgent } from './enrolled-agent.ts'

/** Options for `enroll`. `url` must point to the upstream port. */
export interface EnrollOptions extends Omit<ConnectOptions, 'token' | 'tenantId' | 'logger'> {
  /** The directory that stores this application's key and name. It must persist across restarts. */
  readonly stateDir: string
  /**
   * The join key. Not needed once the application has enrolled. Default: the PIKO_JOIN_KEY
   * environment variable.
   */
  readonly joinKey?: string | undefined
  /** The name to enroll under. Default: the name stored in `stateDir`, or else the host name. */
  readonly name?: string | undefined
}

/**
 * Returns a `token` for the listeners of an application that enrolls with a join key:
 * `listen('pump-17', { token: enroll({ name: 'pump-17', joinKey, stateDir }) })`. Loads or
 * generates the key pair immediately, and throws a PikoError if that fails. Enrollment itself
 * happens when the first listener connects.
 */
export function enroll(options: EnrollOptions): Enrollment {
  const { stateDir, joinKey = process.env['PIKO_JOIN_KEY'] ?? '', name = '', signal } = options
  if (typeof stateDir !== 'string' || stateDir === '') {
    throw new PikoError('invalid-option', 'stateDir: must be the path of a directory')
  }
  const target = toConnectTarget('enroll', options, 'http://localhost:8001')
  const trimmedKey = joinKey.trim()
  return new EnrolledAgent({
    ...target,
    stateDir,
    name,
    joinKey: () => trimmedKey,
    signal,
    onWarning: (message) => process.emitWarning(message, 'PikoWarning'),
  }).enrollment
}
