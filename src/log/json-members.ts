import type { LogFields } from './logger.ts'

/**
 * Fields as members of a JSON object, each after a comma: `,"a":1,"b":"c"`. It never throws, so
 * that no value costs a line of the log. Values that JSON omits, such as `undefined`, are omitted.
 */
export function jsonMembers(fields: LogFields): string {
  let members = ''
  for (const key of Object.keys(fields)) {
    const json = jsonOf(fields[key])
    if (json !== undefined) members += `,${JSON.stringify(key)}:${json}`
  }
  return members
}

function jsonOf(value: unknown): string | undefined {
  if (typeof value === 'bigint') return String(value)
  try {
    return JSON.stringify(value)
  } catch {
    return lenientJsonOf(value)
  }
}

/** For values that `JSON.stringify` refuses: those that contain themselves or a `bigint`. */
function lenientJsonOf(value: unknown): string {
  /** The objects from `value` down to the one that is being written. */
  const path: unknown[] = []
  try {
    return JSON.stringify(value, function (this: unknown, _key, member: unknown) {
      if (typeof member === 'bigint') return Number(member)
      if (typeof member !== 'object' || member === null) return member
      path.length = path.indexOf(this) + 1
      if (path.includes(member)) return '[Circular]'
      path.push(member)
      return member
    })
  } catch {
    // A getter or a `toJSON` threw.
    return '"[unreadable]"'
  }
}
