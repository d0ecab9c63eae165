/** The reason why the benchmark cannot run, as text for its user. */
export class BenchError extends Error {
  override readonly name = 'BenchError'
}
