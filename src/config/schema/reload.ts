/**
 * When a changed value takes effect.
 *
 * - `false`: after a restart.
 * - `true`: immediately on reload.
 * - `'workers'`: when a worker process starts. A program with workers replaces them on reload.
 */
export type Reload = boolean | 'workers'

/** Combines a section's reload mode with a setting's. The one that takes effect sooner wins. */
export function soonerReload(above: Reload, own: Reload = false): Reload {
  return above === true || own === true || above || own
}

/** Whether a changed value takes effect without restarting the program. */
export function isReloaded(reload: Reload, hasWorkers: boolean): boolean {
  return reload === true || (reload === 'workers' && hasWorkers)
}
