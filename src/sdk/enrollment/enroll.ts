import type { ConnectOptions, Enrollment } from '../connect/connect-options.ts'
import { connectTarget } from '../connect/connect-target.ts'
import { PikoError } from '../connect/piko-error.ts'
import { EnrolledAgent } from './enrolled-agent.ts'

/** Options of `enroll`. `url` is the upstream port. */
export interface EnrollOptions extends Omit<ConnectOptions, 'token' | 'tenantId' | 'logger'> {
  /** The folder that keeps the key and the name of this program. It has to outlast restarts. */
  readonly stateDir: string
  /** Needed until the program has enrolled. Default: the environment variable PIKO_JOIN_KEY. */
  readonly joinKey?: string | undefined
  /** The name to enroll under. Default: the one in `stateDir`, else that of the host. */
  readonly name?: string | undefined
}

/**
 * Makes the `token` for the listeners of a program that enrolls with a join key:
 * `listen('pump-17', { token: enroll({ name: 'pump-17', joinKey, stateDir }) })`. It reads or makes
 * the key pair at once, and throws a PikoError when it cannot. The first listener enrolls it.
 */
export function enroll(options: EnrollOptions): Enrollment {
  const { stateDir, joinKey = process.env['PIKO_JOIN_KEY'] ?? '', name = '', signal } = options
  if (typeof stateDir !== 'string' || stateDir === '') {
    throw new PikoError('invalid-option', 'stateDir: must be the path of a folder')
  }
  const target = connectTarget('enroll', options, 'http://localhost:8001')
  const given = joinKey.trim()
  return new EnrolledAgent({ ...target, stateDir, name, joinKey: () => given, signal }).enrollment
}
