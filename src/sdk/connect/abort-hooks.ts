/** The functions to call for each signal. */
const HOOKS = new WeakMap<AbortSignal, Set<() => void>>()

/**
 * Calls `act` once when the signal is aborted, or at once if it already is; the returned function
 * cancels that. All calls for one
 * signal share one listener on it, so that a signal for many listeners and dials causes no warning
 * about a leak.
 */
export function onAbort(signal: AbortSignal | undefined, act: () => void): () => void {
  if (signal === undefined) return () => {}
  if (signal.aborted) {
    act()
    return () => {}
  }
  const hooks = HOOKS.get(signal) ?? listenTo(signal)
  hooks.add(act)
  return () => void hooks.delete(act)
}

function listenTo(signal: AbortSignal): Set<() => void> {
  const hooks = new Set<() => void>()
  HOOKS.set(signal, hooks)
  signal.addEventListener(
    'abort',
    () => {
      for (const act of hooks) act()
      hooks.clear()
    },
    { once: true },
  )
  return hooks
}
