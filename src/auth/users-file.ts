import { readText } from '../config/schema/read-text.ts'

/** The content of a file that `htpasswd -B` wrote. */
export interface UsersFile {
  /** The bcrypt hash of each user; undefined when the file cannot be read. */
  readonly hashes: ReadonlyMap<string, string> | undefined
  /** They name lines by number only: a line may hold a password in clear text. */
  readonly mistakes: readonly string[]
}

/** htpasswd takes costs of 4 to 17; each step doubles the time of a check. */
const BCRYPT = /^\$2[aby]\$(?:0[4-9]|1[0-7])\$[./A-Za-z0-9]{53}$/

export function readUsersFile(path: string): UsersFile {
  const content = readText(path)
  if ('refused' in content) return { hashes: undefined, mistakes: [`${path} ${content.refused}`] }
  const { hashes, mistakes } = parseUsers(content.text)
  return { hashes, mistakes: mistakes.map((mistake) => `${path}: ${mistake}`) }
}

/** Reads `name:hash` lines. A line with a mistake admits nobody, and the others stay in force. */
export function parseUsers(text: string): UsersFile {
  const hashes = new Map<string, string>()
  const mistakes: string[] = []
  for (const [index, line] of text.split(/\r\n|\r|\n/).entries()) {
    // nginx allows a comment as the third part.
    const [name = '', hash = ''] = line.trim().split(':')
    if (line.trim() === '' || name.startsWith('#')) continue
    if (name === '' || !BCRYPT.test(hash)) {
      mistakes.push(`line ${index + 1} is not a name and a bcrypt hash; write it with htpasswd -B`)
    } else if (hashes.has(name)) {
      mistakes.push(`line ${index + 1} repeats the user of an earlier line`)
    } else {
      hashes.set(name, hash)
    }
  }
  return { hashes, mistakes }
}
