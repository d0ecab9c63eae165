/**
 * Returns a function that coalesces synchronous calls, such as one per changed record, into a
 * single call of `action` in a microtask.
 */
export function oncePerMicrotask(act: () => void): () => void {
  let isPlanned = false
  return () => {
    if (isPlanned) return
    isPlanned = true
    queueMicrotask(() => {
      isPlanned = false
      act()
    })
  }
}
