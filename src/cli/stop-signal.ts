/** The exit codes that a shell reports for a process that a signal ended. */
const EXIT_CODES = { SIGHUP: 129, SIGINT: 130, SIGTERM: 143 } as const

export type StopSignal = keyof typeof EXIT_CODES

/**
 * Resolves at the first of `signals`: the program should shut down gracefully. A second signal ends
 * the process at once.
 */
export async function stopSignal(
  signals: readonly StopSignal[] = ['SIGINT', 'SIGTERM'],
): Promise<StopSignal> {
  return new Promise((resolve) => {
    for (const signal of signals) {
      process.once(signal, () => {
        for (const next of signals) process.once(next, () => process.exit(EXIT_CODES[next]))
        resolve(signal)
      })
    }
    // The parent process, if it opened a channel, has ended: this process shuts down as well.
    process.once('disconnect', () => resolve('SIGHUP'))
  })
}
