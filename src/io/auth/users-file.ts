import { readText } from '../config/schema/read-text.ts'

/** A parsed htpasswd file, as written by `htpasswd -B`. */
export interface UsersFile {
  /** Each user's bcrypt hash. Undefined if the file cannot be read. */
  readonly hashes: ReadonlyMap<string, string> | undefined
  /**
   * Parse errors. They refer to lines by number only, because a line may contain a plaintext
   * password.
   */
  readonly errors: readonly string[]
}

/**
 * A bcrypt hash with a cost of 4 to 17, the range htpasswd supports. Each increment of the cost
 * doubles the verification time.
 */
const BCRYPT_PATTERN = /^\$2[aby]\$(?:0[4-9]|1[0-7])\$[./A-Za-z0-9]{53}$/

export function readUsersFile(path: string): UsersFile {
  const content = readText(path)
  if ('refused' in content) return { hashes: undefined, errors: [`${path} ${content.refused}`] }
  const { hashes, errors } = parseUsers(content.text)
  return { hashes, errors: errors.map((error) => `${path}: ${error}`) }
}

/**
 * Parses `name:hash` lines. Invalid lines are reported and skipped; the other users remain valid.
 */
export function parseUsers(text: string): UsersFile {
  const hashes = new Map<string, string>()
  const errors: string[] = []
  for (const [index, line] of text.split(/\r\n|\r|\n/).entries()) {
    // nginx allows a comment as a third field.
    const [name = '', hash = ''] = line.trim().split(':')
    if (line.trim() === '' || name.startsWith('#')) continue
    if (name === '' || !BCRYPT_PATTERN.test(hash)) {
      errors.push(
        `line ${index + 1} is not a user name and a bcrypt hash; generate it with htpasswd -B`,
      )
    } else if (hashes.has(name)) {
      errors.push(`line ${index + 1} has a duplicate user name`)
    } else {
      hashes.set(name, hash)
    }
  }
  return { hashes, errors }
}
