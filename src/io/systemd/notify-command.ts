import { execFileSync } from 'node:child_process'

export const NOTIFY_TIMEOUT_MS = 10_000

/** The first version whose systemd-notify waits until systemd has read the message. */
const BARRIER_VERSION = 246

/**
 * Sends "$1" with logger(1), which stays alive until its input ends. systemd ignores the syslog
 * header and the message text, which are on lines of their own.
 */
const LOGGER_SCRIPT =
  '{ echo .; sleep 1; } | logger --udp --socket="$NOTIFY_SOCKET" --socket-errors=on --tag="$1"'

let systemdVersion: number | undefined

/** Parses the `--version` output of a systemd program. An unknown format counts as the newest. */
export function parseSystemdVersion(output: string): number {
  return Number(/^systemd (\d+)/.exec(output)?.[1] ?? Infinity)
}

/**
 * Returns a command that sends sd_notify(3) assignments, because Node has no Unix datagram sockets.
 * systemd drops a message whose sender has exited, so an older systemd-notify is unreliable.
 */
export function getNotifyCommand(assignments: readonly string[]): [string, readonly string[]] {
  systemdVersion ??= parseSystemdVersion(
    String(execFileSync('systemd-notify', ['--version'], { timeout: NOTIFY_TIMEOUT_MS })),
  )
  return systemdVersion >= BARRIER_VERSION
    ? ['systemd-notify', assignments]
    : ['/bin/sh', ['-c', LOGGER_SCRIPT, 'sh', `\n${assignments.join('\n')}\n`]]
}
