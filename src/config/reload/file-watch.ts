import { type FSWatcher, statSync, watch } from 'node:fs'
import { dirname, resolve } from 'node:path'

/** Polling interval, as a fallback for file systems and symlinks that produce no change events. */
const POLL_MS = 5_000
/**
 * Debounce delay. Editors and volumes update a file in several steps, and one check at the end is
 * enough.
 */
const SETTLE_MS = 100

/**
 * Reports when any of a set of files is changed, created or removed. A file may be written in
 * place, replaced by a rename (editors), or be a symlink whose target changes (Kubernetes volumes).
 * To cover all of these, it watches the parent directory and compares the stat of the resolved
 * file.
 */
export class FileWatch {
  private readonly changed: (paths: readonly string[]) => void
  /** Each file's fingerprint at the last check. */
  private readonly seen = new Map<string, string>()
  private readonly folders = new Map<string, FSWatcher>()
  private poll: NodeJS.Timeout | undefined
  private settling: NodeJS.Timeout | undefined

  /**
   * `changed` receives the paths of all files that changed together. Watching does not keep the
   * process alive.
   */
  constructor(changed: (paths: readonly string[]) => void) {
    this.changed = changed
  }

  /** Replaces the set of watched files. */
  watch(paths: readonly string[]): void {
    const wanted = new Set(paths.map((path) => resolve(path)))
    for (const path of this.seen.keys()) if (!wanted.has(path)) this.seen.delete(path)
    for (const path of wanted) if (!this.seen.has(path)) this.seen.set(path, stateOf(path))
    this.watchFolders()
    clearInterval(this.poll)
    if (wanted.size > 0) this.poll = setInterval(() => this.look(), POLL_MS).unref()
  }

  close(): void {
    this.watch([])
    clearTimeout(this.settling)
  }

  private watchFolders(): void {
    const wanted = new Set([...this.seen.keys()].map((path) => dirname(path)))
    for (const [folder, watcher] of this.folders) {
      if (wanted.has(folder)) continue
      watcher.close()
      this.folders.delete(folder)
    }
    for (const folder of wanted) if (!this.folders.has(folder)) this.watchFolder(folder)
  }

  /** Watches a directory. If that fails, polling still covers its files. */
  private watchFolder(folder: string): void {
    try {
      const watcher = watch(folder, { persistent: false }, () => this.settle())
      watcher.on('error', () => {
        watcher.close()
        this.folders.delete(folder)
      })
      this.folders.set(folder, watcher)
    } catch {
      this.folders.delete(folder)
    }
  }

  private settle(): void {
    this.settling ??= setTimeout(() => this.look(), SETTLE_MS).unref()
  }

  private look(): void {
    clearTimeout(this.settling)
    this.settling = undefined
    this.watchFolders()
    const changed: string[] = []
    for (const [path, before] of this.seen) {
      const now = stateOf(path)
      if (now === before) continue
      this.seen.set(path, now)
      changed.push(path)
    }
    if (changed.length > 0) this.changed(changed)
  }
}

/**
 * Returns a fingerprint that changes when the file is written or replaced, following symlinks.
 * Empty if the file does not exist.
 */
function stateOf(path: string): string {
  try {
    const { dev, ino, size, mtimeNs } = statSync(path, { bigint: true })
    return [dev, ino, size, mtimeNs].join(' ')
  } catch {
    return ''
  }
}
