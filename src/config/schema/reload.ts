/**
 * When a changed value takes effect.
 *
 * - `false`: after a restart.
 * - `true`: immediately on reload.
 * - `'workers'`: when a worker process starts. A program with workers replaces them on reload.
 */
export type ReloadMode = boolean | 'workers'

/** Combines a section's reload mode with a setting's. The one that takes effect sooner wins. */
export function combineReloadModes(
  inherited: ReloadMode,
  declared: ReloadMode = false,
): ReloadMode {
  return inherited === true || declared === true || inherited || declared
}

/** Whether a changed value takes effect without restarting the program. */
export function isReloadable(reload: ReloadMode, hasWorkers: boolean): boolean {
  return reload === true || (reload === 'workers' && hasWorkers)
}
