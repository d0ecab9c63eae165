import { BenchError } from './bench-error.ts'

/** Runs a benchmark's main function with the command line arguments, and reports its error. */
export async function runBenchmark(
  main: (argv: readonly string[]) => Promise<void> | void,
): Promise<void> {
  // Exit on a signal, so that exit handlers kill child processes and remove temporary files.
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))
  try {
    await main(process.argv.slice(2))
  } catch (error) {
    console.error(error instanceof BenchError ? `bench: ${error.message}` : error)
    process.exitCode = 1
  }
}
