import { type FSWatcher, statSync, watch } from 'node:fs'
import { dirname, resolve } from 'node:path'

/** Polling interval, as a fallback for file systems and symlinks that produce no change events. */
const POLL_MS = 5_000
/**
 * Debounce delay. Editors and volumes update a file in several steps, and one check at the end is
 * enough.
 */
const DEBOUNCE_MS = 100

/**
 * Reports when any of a set of files is changed, created or removed. A file may be written in
 * place, replaced by a rename (editors), or be a symlink whose target changes (Kubernetes volumes).
 * To cover all of these, it watches the parent directory and compares the stat of the resolved
 * file.
 */
export class FileWatch {
  private readonly onChange: (paths: readonly string[]) => void
  private readonly pollMs: number
  /** Each file's fingerprint at the last check. */
  private readonly fingerprints = new Map<string, string>()
  private readonly directoryWatchers = new Map<string, FSWatcher>()
  private pollTimer: NodeJS.Timeout | undefined
  private debounceTimer: NodeJS.Timeout | undefined

  /**
   * `onChange` receives the paths of all files that changed together. Watching does not keep the
   * process alive.
   */
  constructor(onChange: (paths: readonly string[]) => void, pollMs = POLL_MS) {
    this.onChange = onChange
    this.pollMs = pollMs
  }

  /** Replaces the set of watched files. */
  watch(paths: readonly string[]): void {
    const absolutePaths = new Set(paths.map((path) => resolve(path)))
    for (const path of this.fingerprints.keys())
      if (!absolutePaths.has(path)) this.fingerprints.delete(path)
    for (const path of absolutePaths)
      if (!this.fingerprints.has(path)) this.fingerprints.set(path, getFingerprint(path))
    this.watchDirectories()
    clearInterval(this.pollTimer)
    if (absolutePaths.size > 0)
      this.pollTimer = setInterval(() => this.checkFiles(), this.pollMs).unref()
  }

  close(): void {
    this.watch([])
    clearTimeout(this.debounceTimer)
  }

  private watchDirectories(): void {
    const directories = new Set([...this.fingerprints.keys()].map((path) => dirname(path)))
    for (const [directory, watcher] of this.directoryWatchers) {
      if (directories.has(directory)) continue
      watcher.close()
      this.directoryWatchers.delete(directory)
    }
    for (const directory of directories)
      if (!this.directoryWatchers.has(directory)) this.watchDirectory(directory)
  }

  /** Watches a directory. If that fails, polling still covers its files. */
  private watchDirectory(directory: string): void {
    try {
      const watcher = watch(directory, { persistent: false }, () => this.scheduleCheck())
      watcher.on('error', () => {
        watcher.close()
        this.directoryWatchers.delete(directory)
      })
      this.directoryWatchers.set(directory, watcher)
    } catch {
      this.directoryWatchers.delete(directory)
    }
  }

  private scheduleCheck(): void {
    this.debounceTimer ??= setTimeout(() => this.checkFiles(), DEBOUNCE_MS).unref()
  }

  /** Reports changes now, without waiting for an event or the next poll. */
  checkFiles(): void {
    clearTimeout(this.debounceTimer)
    this.debounceTimer = undefined
    this.watchDirectories()
    const changedPaths: string[] = []
    for (const [path, oldFingerprint] of this.fingerprints) {
      const newFingerprint = getFingerprint(path)
      if (newFingerprint === oldFingerprint) continue
      this.fingerprints.set(path, newFingerprint)
      changedPaths.push(path)
    }
    if (changedPaths.length > 0) this.onChange(changedPaths)
  }
}

/**
 * Returns a fingerprint that changes when the file is written or replaced, or gets other
 * permissions. Follows symlinks. Empty if the file does not exist.
 */
function getFingerprint(path: string): string {
  try {
    const { dev, ino, size, mtimeNs, mode, uid, gid } = statSync(path, { bigint: true })
    return [dev, ino, size, mtimeNs, mode, uid, gid].join(' ')
  } catch {
    return ''
  }
}
