/**
 * Calls application code, such as an event handler, logger or callback. An exception is rethrown as
 * an uncaught exception, as if Node had made the call, so it cannot interrupt the SDK. Returns true
 * if the code did not throw.
 */
export function callUserCode(callback: () => void): boolean {
  try {
    callback()
    return true
  } catch (error) {
    process.nextTick(() => {
      throw error
    })
    return false
  }
}
