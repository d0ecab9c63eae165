/** A violated invariant. This is always a bug in Piko, never something a peer or user can cause. */
export class AssertionError extends Error {
  override readonly name = 'AssertionError'
}

/**
 * Throws if `condition` is false, so that Piko never continues in an impossible state. Remote input
 * must be validated before it can reach an assertion.
 */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionError(`${message} (this is a bug in Piko, please report it)`)
}

/** For the `default` case of an exhaustive switch. The compiler checks that it is unreachable. */
export function unreachable(value: never): never {
  throw new AssertionError(`unexpected value ${JSON.stringify(value)}`)
}
