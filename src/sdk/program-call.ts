/**
 * Calls code of the program: an event handler, a logger, a callback. Its exception surfaces as an
 * uncaught exception, as if Node had made the call, and cannot interrupt Piko's own work. Returns
 * whether the code returned normally.
 */
export function callProgram(call: () => void): boolean {
  try {
    call()
    return true
  } catch (error) {
    process.nextTick(() => {
      throw error
    })
    return false
  }
}
