import { isSea } from 'node:sea'
import { shellQuote } from '#std/shell-quote.ts'

/** Returns the words that start this program, independent of PATH. */
export function getOwnCommand(): string[] {
  return [process.execPath, ...(isSea() ? [] : [...process.execArgv, process.argv[1] as string])]
}

/**
 * Formats the shell command that starts this program as root. sudo's secure_path has neither the
 * directories of Node version managers nor, on RHEL, /usr/local/bin.
 */
export function formatSudoCommand(): string {
  return `sudo ${getOwnCommand().map(shellQuote).join(' ')}`
}
