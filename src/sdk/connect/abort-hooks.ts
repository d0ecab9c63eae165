/** The callbacks registered for each signal. */
const ABORT_HOOKS = new WeakMap<AbortSignal, Set<() => void>>()

/**
 * Calls `callback` once when the signal is aborted, or immediately if it already is. Returns a
 * function that unregisters the callback. All callbacks for a signal share one event listener, so
 * using one signal for many listeners and dials does not trigger Node's leak warning.
 */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal === undefined) return () => {}
  if (signal.aborted) {
    callback()
    return () => {}
  }
  const hooks = ABORT_HOOKS.get(signal) ?? attachAbortListener(signal)
  hooks.add(callback)
  return () => void hooks.delete(callback)
}

function attachAbortListener(signal: AbortSignal): Set<() => void> {
  const hooks = new Set<() => void>()
  ABORT_HOOKS.set(signal, hooks)
  signal.addEventListener(
    'abort',
    () => {
      for (const callback of hooks) callback()
      hooks.clear()
    },
    { once: true },
  )
  return hooks
}
