/**
 * When a changed value takes effect.
 *
 * - `false`: after a restart.
 * - `true`: immediately on reload.
 * - `'workers'`: when a worker process starts. A reload restarts the workers, if any.
 */
export type ReloadMode = boolean | 'workers'

/** Combines a section's reload mode with a setting's. The one that takes effect sooner wins. */
export function combineReloadModes(
  inheritedMode: ReloadMode,
  declaredMode: ReloadMode = false,
): ReloadMode {
  return inheritedMode === true || declaredMode === true || inheritedMode || declaredMode
}

/** Whether a changed value takes effect without restarting the program. */
export function isReloadable(reload: ReloadMode, hasWorkers: boolean): boolean {
  return reload === true || (reload === 'workers' && hasWorkers)
}
