/** The exit codes that a shell reports for a process killed by each signal. */
const EXIT_CODES = { SIGHUP: 129, SIGINT: 130, SIGTERM: 143 } as const

export type StopSignal = keyof typeof EXIT_CODES

/**
 * Resolves on the first of `signals`, at which point the program should shut down gracefully. A
 * second signal exits immediately.
 */
export async function waitForStopSignal(
  signals: readonly StopSignal[] = ['SIGINT', 'SIGTERM'],
): Promise<StopSignal> {
  return new Promise((resolve) => {
    for (const signal of signals) {
      process.once(signal, () => {
        for (const nextSignal of signals)
          process.once(nextSignal, () => process.exit(EXIT_CODES[nextSignal]))
        resolve(signal)
      })
    }
    // If a parent process with an IPC channel exits, shut down too.
    process.once('disconnect', () => resolve('SIGHUP'))
  })
}
