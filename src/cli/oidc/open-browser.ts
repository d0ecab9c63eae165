import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { delimiter } from 'node:path'
import type { Environment } from '#io/config/read/expand-env.ts'

/**
 * Returns the commands that may open a URL, in order. `BROWSER` is a list like `PATH`, whose
 * entries may have arguments and `%s` for the URL.
 */
export function getBrowserCommands(env: Environment, platform = process.platform): string[][] {
  const { BROWSER, DISPLAY, WAYLAND_DISPLAY, SSH_CONNECTION } = env
  if (BROWSER) {
    const entries = BROWSER.split(delimiter)
    return entries.map((entry) => (existsSync(entry) ? [entry] : entry.trim().split(/\s+/)))
  }
  if (SSH_CONNECTION) return []
  if (platform === 'darwin') return [['open']]
  if (platform === 'win32') return [['rundll32', 'url.dll,FileProtocolHandler']]
  return DISPLAY || WAYLAND_DISPLAY ? [['xdg-open']] : []
}

/** Resolves with false if no command succeeds. May stay pending until the browser exits. */
export async function openBrowser(url: string, env: Environment): Promise<boolean> {
  for (const [program, ...rest] of getBrowserCommands(env)) {
    if (!program) continue
    const template = rest.some((word) => word.includes('%s')) ? rest : [...rest, '%s']
    const args = template.map((word) => word.replaceAll('%s', () => url))
    // Detached, so that Ctrl-C does not close the user's browser.
    const child = spawn(program, args, { env, stdio: 'ignore', detached: true })
    child.unref()
    await once(child, 'exit').catch(() => {})
    if (child.exitCode === 0) return true
  }
  return false
}
