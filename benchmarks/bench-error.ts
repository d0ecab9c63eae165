/**
 * An error that prevents a benchmark from running. The message is meant for the user.
 */
export class BenchError extends Error {
  override readonly name = 'BenchError'
}
