/**
 * Returns a function that coalesces synchronous calls, such as one per changed record, into a
 * single call of `action` in a microtask.
 */
export function oncePerMicrotask(action: () => void): () => void {
  let isScheduled = false
  return () => {
    if (isScheduled) return
    isScheduled = true
    queueMicrotask(() => {
      isScheduled = false
      action()
    })
  }
}
